// The browser tests of all figures run from this file, so that their pages are built once.
import axe from 'axe-core'
import type { Browser } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { launchChromium, requireChromium } from '../support/chromium.ts'
import { listPages, readPage } from '../support/pages/page.ts'
import { type FigureSite, serveFigureSite } from './figure-site.ts'
import { languageCases } from './language-cases.ts'
import { type OpenFigure, openFigure } from './open-figure.ts'
import { playgroundCases } from './playground-cases.ts'
import { replicationCases } from './replication-cases.ts'

const shown: [name: string, path: string][] = []
for (const page of listPages('docs')) {
  for (const [, name] of (await readPage(page)).matchAll(/images\/figures\/([a-z-]+)\./g))
    shown.push([name!, page.replace(/^docs\/(.*)\.md$/, '$1.html')])
}

describe.runIf(requireChromium())('the figures of the site', () => {
  let site: FigureSite
  let browser: Browser
  const open: OpenFigure = (path, name, options) => openFigure(browser, `${site.url}/${path}`, name, options)

  beforeAll(async () => {
    site = await serveFigureSite()
    browser = await launchChromium()
  })
  afterAll(async () => {
    await browser?.close()
    await site?.close()
  })

  playgroundCases(open)
  replicationCases(open)
  languageCases(open)

  test.for(shown)('%s on %s fits a phone, and is accessible in both themes', async ([name, path]) => {
    const figure = await open(path, name, { viewport: { width: 360, height: 740 } })
    const page = figure.page()
    expect(await figure.evaluate((element) => element.scrollWidth - element.clientWidth)).toBe(0)
    await page.evaluate(axe.source)
    for (const colorScheme of ['light', 'dark'] as const) {
      await page.emulateMedia({ colorScheme })
      await page.locator(colorScheme === 'dark' ? 'html.dark' : 'html:not(.dark)').waitFor()
      const { violations } = await page.evaluate<axe.AxeResults>(`axe.run('[data-figure=${name}]')`)
      expect(violations.map(({ id, nodes }) => `${colorScheme}, ${id}: ${nodes[0]!.html}`)).toEqual([])
    }
  })

  test('only a page with a figure loads its code, and keeps the picture if that fails', async () => {
    const page = await browser.newPage()
    onTestFinished(() => page.close())
    let requests = 0
    await page.route(/\/chunks\/(mount|figure)\./, (route) => {
      requests++
      return route.abort()
    })
    await page.goto(site.url, { waitUntil: 'networkidle' })
    expect(requests).toBe(0)
    await page.goto(`${site.url}/learn/consensus.html`)
    expect(await page.getByRole('alert').textContent()).toContain('could not be loaded')
    expect(await page.locator('.live-figure img').isVisible()).toBe(true)
  })
})
