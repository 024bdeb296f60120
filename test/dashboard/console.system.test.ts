import { once } from 'node:events'
import type { Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { serve } from '@hono/node-server'
import axe from 'axe-core'
import { Hono } from 'hono'
import type { Browser, Page } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { Dure } from '../../src/app/dure.ts'
import { rowKey } from '../../src/blocks/saga/storage/saga-rows.ts'
import { undoAlways } from '../../src/blocks/saga/testing/undo-always.ts'
import { utf8 } from '../../src/foundation/bytes.ts'
import { adminApp } from '../../src/integrations/hono.ts'
import { ReferenceModel } from '../../src/ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../src/ports/key-value/reference/reference-store.ts'
import { launchChromium, requireChromium } from '../support/chromium.ts'

const MARKUP = '<img src=x onerror=alert(1)>'

describe.runIf(requireChromium())('the console, mounted in an application', () => {
  const logger = { debug() {}, info() {}, warn() {}, error() {} }
  const dure = new Dure(new ReferenceStore(new ReferenceModel()), undefined, { logger })
  let server: Server
  let origin: string
  let browser: Browser
  let page: Page

  beforeAll(async () => {
    const app = new Hono()
      .use('/ops/admin/*', adminApp(dure, { authorize: () => true }))
      .use('/support/*', adminApp(dure, { authorize: () => true, readOnly: true }))
    server = serve({ fetch: app.fetch, hostname: '127.0.0.1', port: 0 }) as Server
    await once(server, 'listening')
    origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
    browser = await launchChromium()
    page = await browser.newPage()
  })
  afterAll(async () => {
    await browser?.close()
    server.close().closeAllConnections()
    await dure.close()
  })

  const click = (role: 'link' | 'button', name: string | RegExp) =>
    page.getByRole(role, { name, exact: true }).click()
  async function confirm(name: string): Promise<void> {
    await page.getByRole('dialog').getByRole('button', { name }).click()
    await page.getByRole('dialog').waitFor({ state: 'hidden' })
  }
  async function violations(): Promise<string[]> {
    await page.evaluate(axe.source)
    const found = await page.evaluate(() => (globalThis as unknown as { axe: typeof axe }).axe.run())
    return found.violations.map(({ id, nodes }) => `${id}: ${nodes[0]!.html}`)
  }

  test('a saga shows its steps, and an operator signals, skips and cancels it', async () => {
    const undone: string[] = []
    const trip = dure.saga('trip', async (steps) => {
      await steps.step('room', () => 7, { undo: () => void undone.push('room') })
      const answer = await steps.receive('approval')
      await steps.sleep('cooling-off', 3_600_000)
      return answer
    })
    await using _worker = await trip.work()
    const run = await trip.start(undefined, { id: `a/${MARKUP}` })
    const waitsFor = async () => (await run.state())?.waitsFor
    await expect.poll(waitsFor).toEqual(['approval'])
    await page.goto(`${origin}/ops/admin`)
    await click('link', 'Sagas')
    await click('link', 'trip')
    await click('link', run.id)
    await page.reload()
    await expect
      .poll(() => page.locator('.steps li').allTextContents())
      .toEqual([expect.stringContaining('roomDone'), expect.stringContaining('approvalWaiting')])
    expect(await violations()).toEqual([])

    await click('button', 'Send signal')
    await page.getByLabel('Data').fill('{"id": 9007199254740993}')
    await page.getByRole('dialog').getByRole('button', { name: 'Send signal' }).click()
    await page.getByRole('dialog').getByText('send it as a string').waitFor()
    await page.getByLabel('Data').fill('{"by": "alice"}')
    await confirm('Send signal')
    await expect.poll(waitsFor).toEqual(['cooling-off'])
    await click('button', 'Skip cooling-off')
    await confirm('Skip')
    expect(await run.result()).toEqual({ by: 'alice' })
    await click('button', 'Cancel run')
    await confirm('Cancel run')
    await page.locator('.page-head').getByText('Compensated').waitFor()
    expect(undone).toEqual(['room'])
    await page.goBack()
    await page.getByRole('heading', { name: 'trip' }).waitFor()
  })

  test('the overview leads to a stuck saga, which continues once it is repaired and retried', async () => {
    const refund = dure.saga('refund', (steps) => steps.step('pay', () => 'paid'))
    const run = await refund.start(undefined, { id: 'r-1' })
    const input = rowKey('refund', 'log', 'r-1', '')
    const { value } = await dure.store.get(input)
    await dure.store.put(input, utf8('{'))
    await using _worker = await refund.work()
    await expect.poll(async () => (await run.state())?.state).toBe('stuck')
    await click('link', 'Overview')
    await click('link', /refund 1 stuck run/)
    await click('link', 'r-1')
    await dure.store.put(input, value!)
    await click('button', 'Retry')
    await confirm('Retry')
    expect(await run.result()).toBe('paid')
  })

  test('an operator finds a run that failed on a bug, reads its results, and resumes it under fixed code', async () => {
    const ran: string[] = []
    const noted = <Value>(name: string, value: Value): Value => {
      ran.push(name)
      return value
    }
    const chunks = dure.queue<number, number>('chunks')
    const scan = dure.saga('scan', (steps) => steps.step('read', () => noted('read', 'clean')))
    const release = (titleOf: (document: { readonly title?: string }) => string) =>
      dure.saga(
        'ingest',
        async (steps) => {
          const document = await steps.step('parse', () =>
            noted<object>('parse', { heading: MARKUP, text: `${'word '.repeat(100)}last` }),
          )
          await steps.call('scan', scan, undefined)
          await steps.jobs('embed', chunks, [1, 2])
          return steps.step('publish', () => noted('publish', titleOf(document)), { attempts: 1 })
        },
        { onError: () => 'stuck' },
      )
    await using _chunks = await chunks.work(({ data }) => noted('embed', 10 * data))
    await using _scans = await scan.work()
    const buggy = release(({ title }) => title!.trim())
    const buggyWorker = await buggy.work()
    const run = await buggy.start(undefined, { id: 'doc-1', key: 'acme' })
    await expect.poll(async () => (await run.state())?.state, { timeout: 20_000 }).toBe('stuck')

    await click('link', 'Overview')
    await click('link', /^doc-1 .*reading 'trim'/)
    await page.locator('summary', { hasText: '[10,20]' }).waitFor()
    await page.locator('summary', { hasText: MARKUP }).click()
    await page.getByText('word last').waitFor()
    expect(await violations()).toEqual([])
    await click('link', '#1')
    await page.locator('pre', { hasText: '20' }).waitFor()
    await page.goBack()
    await click('link', 'scan/doc-1/scan')
    await click('link', 'ingest/doc-1')

    await buggyWorker.close()
    await using _fixed = await release(({ title }) => title?.trim() ?? 'Untitled').work()
    await click('button', 'Retry')
    await confirm('Retry')
    await page.locator('.page-head').getByText('Done').waitFor()
    expect(await run.result()).toBe('Untitled')
    expect(ran).toEqual(['parse', 'read', 'embed', 'embed', 'publish'])
  })

  test('failed runs are shown apart from cancelled ones, and are restarted and purged by key', async () => {
    let isFixed = false
    const bill = dure.saga(
      'bill',
      async (steps, waits: boolean) => {
        if (waits) await steps.receive('approval')
        if (!isFixed) throw new Error('no tax rate')
      },
      undoAlways,
    )
    await using _worker = await bill.work()
    const runs = await Promise.all(
      ['acme', 'acme', 'globex', 'acme', 'acme'].map((key, i) => bill.start(i > 2, { id: `b-${i}`, key })),
    )
    const states = () =>
      expect.poll(() => Promise.all(runs.map(async (run) => (await run.state())?.state)), { timeout: 20_000 })
    await runs[3]!.cancel('withdrawn')
    await states().toEqual(['undone', 'undone', 'undone', 'undone', 'waiting'])
    isFixed = true
    await click('link', 'Overview')
    await click('link', /bill 3 failed runs/)
    await click('link', 'b-0')
    await click('button', 'Restart')
    await confirm('Restart')
    await states().toEqual(['done', 'undone', 'undone', 'undone', 'waiting'])
    await click('link', 'acme')
    await click('link', 'Compensated')
    await page.getByRole('row', { name: /b-3 Cancelled/ }).waitFor()
    await click('button', 'Restart all failed')
    await confirm('Restart all failed')
    await states().toEqual(['done', 'done', 'undone', 'undone', 'waiting'])
    await click('button', 'Purge key')
    await page.getByRole('dialog').getByRole('button', { name: 'Purge key' }).click()
    await page.getByRole('alert').getByText('Deleted 3 runs and 0 jobs. Still in use: b-4.').waitFor()
    await click('button', 'Go back')
    await states().toEqual([undefined, undefined, 'undone', undefined, 'waiting'])
  })

  test('the overview leads to a dead letter, which is delivered again', async () => {
    const orders = dure.topic<string>('orders', { key: () => 'o-1' })
    const seen: string[] = []
    const handle = ({ data }: { readonly data: string }): void => {
      if (seen.push(data) === 1) throw new Error(MARKUP)
    }
    await using _group = await orders.subscribe('billing', handle, { attempts: 1 })
    await orders.publish('first')
    await expect.poll(() => seen).toEqual(['first'])
    await click('link', 'Overview')
    await click('link', /orders \/ billing 1 dead letter/)
    await page.locator('summary', { hasText: MARKUP }).click()
    await page.getByText('console.system.test.ts').waitFor()
    await click('button', 'Retry o-1')
    await confirm('Retry')
    await expect.poll(() => seen).toEqual(['first', 'first'])
  })

  test('a schedule is paused and run, and a read-only console has no buttons', async () => {
    const digests = dure.queue('digests')
    await digests.schedules.put('daily', { cron: '0 9 1 1 *' }, 'alice')
    await click('link', 'Schedules')
    await click('button', 'Pause daily')
    await page.getByRole('button', { name: 'Resume daily' }).waitFor()
    await click('button', 'Run now: daily')
    await confirm('Run now')
    expect(await digests.count()).toMatchObject({ waiting: 1 })
    await page.goto(`${origin}/support/#/schedules`)
    await page.getByRole('row', { name: /daily.*Paused/ }).waitFor()
    expect(await page.getByRole('main').getByRole('button').count()).toBe(0)
  })

  test.for(['queues', 'sagas'] as const)(
    'an operator pauses and limits a key of one of the %s',
    async (section) => {
      const block = section === 'queues' ? dure.queue('tiers') : dure.saga('tiers', () => 1)
      const key = block.key(MARKUP)
      await page.goto(`${origin}/ops/admin#/${section}/tiers?key=${encodeURIComponent(MARKUP)}`)
      await click('button', `Pause ${MARKUP}`)
      await confirm('Pause')
      await click('button', `Set limits ${MARKUP}`)
      await page.getByLabel('Starts per second').fill('0.5')
      await confirm('Save')
      expect(await key.state()).toMatchObject({ isPaused: true, limits: { perSecond: 0.5 } })

      await page.goto(`${origin}/support#/${section}/tiers?key=${encodeURIComponent(MARKUP)}`)
      await page.getByRole('row').filter({ hasText: 'Paused' }).getByText('0.5 per second').waitFor()
      expect(await page.locator('.key-controls button').count()).toBe(0)

      await page.goto(`${origin}/ops/admin#/${section}/tiers`)
      await click('button', `Resume ${MARKUP}`)
      await page.getByRole('button', { name: `Pause ${MARKUP}` }).waitFor()
      expect(await violations()).toEqual([])
      await click('button', `Set limits ${MARKUP}`)
      await page.getByLabel('Starts per second').fill('')
      await confirm('Save')
      await page.locator('.key-controls').waitFor({ state: 'detached' })
      expect((await key.state()).limits).toEqual({})
    },
  )

  test('an operator pauses and resumes a saga', async () => {
    await dure.saga('held', () => 1).start(undefined, { id: 'a' })
    await page.goto(`${origin}/ops/admin#/sagas/held`)
    await click('button', 'Pause held')
    await confirm('Pause')
    await page.getByRole('button', { name: 'Resume held' }).waitFor()
    await click('link', 'a')
    await page.getByText('Saga paused').waitFor()
    await click('link', 'Overview')
    await page.getByText('Paused, with 1 ready run').waitFor()
    await page.goto(`${origin}/ops/admin#/sagas`)
    await click('button', 'Resume held')
    await page.getByRole('button', { name: 'Pause held' }).waitFor()
  })
})
