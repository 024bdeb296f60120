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
import { utf8 } from '../../src/foundation/bytes.ts'
import { adminApp } from '../../src/integrations/hono.ts'
import { ReferenceModel } from '../../src/ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../src/ports/key-value/reference/reference-store.ts'
import { launchChromium, requireChromium } from '../report/chromium.ts'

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
    await page.evaluate(axe.source)
    const { violations } = await page.evaluate(() => (globalThis as unknown as { axe: typeof axe }).axe.run())
    expect(violations.map(({ id, nodes }) => `${id}: ${nodes[0]!.html}`)).toEqual([])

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
    await page.getByText('console.test.ts').waitFor()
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
    await click('button', 'Run daily now')
    await confirm('Run now')
    expect(await digests.count()).toMatchObject({ waiting: 1 })
    await page.goto(`${origin}/support/#/schedules`)
    await page.getByRole('row', { name: /daily.*Paused/ }).waitFor()
    expect(await page.getByRole('main').getByRole('button').count()).toBe(0)
  })
})
