import axe from 'axe-core'
import type { Browser } from 'playwright-core'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { playOnThread } from '../../src/cli/simulate/play-on-thread.ts'
import type { RunningDashboard } from '../../src/dashboard/api/serve-on-loopback.ts'
import { startDashboard } from '../../src/dashboard/api/start-dashboard.ts'
import type { Story } from '../../src/protocols/story/story.ts'
import { launchChromium, requireChromium } from '../support/chromium.ts'
import { FakeNodes } from './fake-nodes.ts'

const fake = new FakeNodes()
let dashboard: RunningDashboard
let url: string

beforeAll(async () => {
  await fake.start()
  dashboard = await startDashboard({
    playStory: playOnThread,
    port: 0,
    commands: { program: 'dure', where: '' },
    nodes: () => fake.nodes,
    act: fake.act,
    keyspace: () => Promise.reject(new Error('no keyspace is asked for')),
    connect: async () => Promise.reject(new Error('this test has no data')),
  })
  url = `http://127.0.0.1:${dashboard.port}`
})
afterAll(() => {
  dashboard.close()
  fake.close()
})

test('the server returns the steps of a protocol story, and refuses an unknown story', async () => {
  const ask = (query: string) => fetch(`${url}/v1/dashboard/story?${query}`)
  const [known, unknown] = await Promise.all([
    ask('protocol=three-phase&fault=network-splits'),
    ask('protocol=raft&fault=one-lies'),
  ])
  const { steps, isAgreed } = (await known.json()) as Story
  expect([steps[0]!.said.en, isAgreed]).toEqual(['Node 1 asked all others to prepare and vote.', false])
  expect(unknown.status).toBe(400)
  expect(await unknown.text()).toContain('this protocol has no such story')
})

test.runIf(requireChromium())('the tour shows other protocols, step by step', async () => {
  const browser: Browser = await launchChromium()
  try {
    const page = await browser.newPage({ viewport: { width: 1280, height: 900 } })
    await page.goto(url)
    await page.getByRole('button', { name: 'Tour' }).click()
    await page.getByRole('button', { name: 'Other protocols' }).click()
    const dialog = page.getByRole('dialog', { name: 'Other protocols' })
    await dialog.getByLabel('Protocol').selectOption('PBFT')
    await dialog.getByLabel('Fault').selectOption('Two nodes lie')
    await dialog.getByText('Step 1 of 15').waitFor()
    for (let step = 1; step < 15; step++) await dialog.getByRole('button', { name: 'Next' }).click()
    await dialog.getByText('The honest nodes disagree').waitFor()
    expect(await dialog.locator('.log .disputed').count()).toBe(4)
    expect(await dialog.locator('code').textContent()).toBe('dure simulate --protocol pbft --show two-lie')
    await page.evaluate(axe.source)
    const found = await page.evaluate(() => (globalThis as unknown as { axe: typeof axe }).axe.run())
    expect(
      found.violations.map(({ id, nodes }) => `${id}: ${nodes.map(({ html }) => html).join(' ')}`),
    ).toEqual([])
    await page.keyboard.press('Escape')
    expect(await dialog.isVisible()).toBe(false)
  } finally {
    await browser.close()
  }
})
