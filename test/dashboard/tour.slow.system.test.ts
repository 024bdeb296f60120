import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import axe from 'axe-core'
import type { Browser } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { translations } from '../../src/dashboard/ui/view/messages/translations.ts'
import { tourMessages } from '../../src/dashboard/ui/view/tour-messages.ts'
import { freeBasePort } from '../../src/proof/clusters/free-ports.ts'
import { launchChromium, requireChromium } from '../support/chromium.ts'
import { isLong } from '../support/size.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const root = join(import.meta.dirname, '../..')
const WITHIN_MS = 60_000

/** Follows the tour on five real nodes, which it kills, writes to, partitions and heals. */
describe.runIf(requireChromium())('the tour', { timeout: WITHIN_MS }, () => {
  const directory = temporaryDirectory('tour')
  let cluster: ChildProcess
  let browser: Browser
  let url: string

  beforeAll(async () => {
    const basePort = await freeBasePort()
    const args = ['up', '--directory', directory, '--base-port', String(basePort)]
    cluster = spawn(process.execPath, [join(root, 'src/cli/main.ts'), ...args], {
      stdio: ['ignore', 'ignore', 'pipe'],
    })
    url = await new Promise((resolve, reject) => {
      let said = ''
      cluster.stderr!.setEncoding('utf8').on('data', (text: string) => {
        said += text
        const found = /^open (http:\S+)$/m.exec(said)
        if (found !== null) resolve(found[1]!)
      })
      cluster.once('exit', () => reject(new Error(said)))
    })
    browser = await launchChromium()
  }, WITHIN_MS)
  afterAll(async () => {
    await browser?.close()
    const ended = once(cluster, 'exit')
    cluster.kill('SIGINT')
    await ended
  }, WITHIN_MS)

  test.for<'en' | 'ko'>(isLong ? ['en', 'ko'] : ['ko'])(
    'in %s: each step ends in the state that it describes',
    async (language) => {
      const context = await browser.newContext({ locale: language })
      const page = await context.newPage()
      page.setDefaultTimeout(WITHIN_MS / 2)
      await page.goto(url)
      const words = tourMessages[language]
      const well = translations[language].condition.well(5)
      await page.getByRole('button', { name: words.open, exact: true }).click()
      const tour = page.getByRole('complementary')
      for (const [at, { button }] of words.steps.entries()) {
        await tour.getByRole('button', { name: button, exact: true }).click()
        const isLast = at === words.steps.length - 1
        await tour.getByRole('button', { name: isLast ? words.end : words.next, exact: true }).click()
        // The node that was stopped comes back, so that a cut leaves a majority.
        if (at === 0) await page.getByRole('heading', { name: well }).waitFor()
      }
      await expect.poll(() => page.getByRole('heading', { level: 1 }).textContent()).toBe(well)
      await page.evaluate(axe.source)
      const found = await page.evaluate(() => (globalThis as unknown as { axe: typeof axe }).axe.run())
      expect(found.violations.map(({ id }) => id)).toEqual([])
      await context.close()
    },
  )
})
