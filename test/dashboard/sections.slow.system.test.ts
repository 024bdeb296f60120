import axe from 'axe-core'
import type { Browser, Page } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { Dure } from '../../src/app/dure.ts'
import { getLink, putLink, putLinkState } from '../../src/blocks/link/admin.ts'
import { InstanceRecords } from '../../src/blocks/service/instance-records.ts'
import { GroupRows } from '../../src/blocks/topic/group/storage/group-rows.ts'
import { playOnThread } from '../../src/cli/simulate/play-on-thread.ts'
import type { RunningDashboard } from '../../src/dashboard/api/serve-on-loopback.ts'
import { startDashboard } from '../../src/dashboard/api/start-dashboard.ts'
import { utf8 } from '../../src/foundation/bytes.ts'
import { internal } from '../../src/foundation/internal.ts'
import { encodeSettings, settingsKey } from '../../src/ports/cluster/keyspace-settings.ts'
import { ReferenceModel } from '../../src/ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../src/ports/key-value/reference/reference-store.ts'
import type { KeyspaceRequester } from '../../src/server/api/console/cluster-routes.ts'
import { readBlockStatistics } from '../../src/server/timeline/block-statistics.ts'
import { launchChromium, requireChromium } from '../support/chromium.ts'
import { FakeNodes } from './fake-nodes.ts'

const MARKUP = '<img src=x onerror=alert(1)>'
const TRACE = 'traces/4bf92f3577b34da6a3ce929d0e0e4736'
const YEARLY = { cron: '0 9 1 1 *' }
const LINK = { keyspace: 'accounts', own: 'eu', other: 'us', addresses: [], conflicts: 'prefer:eu' } as const

/** Leaves 2 dead-lettered jobs, 1 dead-lettered event, 7 waiting jobs, 5 unread events and 4 open sagas. */
async function addWork(dure: Dure): Promise<void> {
  const fail = () => Promise.reject(new Error('no stamp'))
  const mails = dure.queue('mails')
  const orders = dure.topic('orders')
  {
    await using _worker = await mails.work(fail, { attempts: 1 })
    await using _group = await orders.subscribe('billing', fail, { attempts: 1 })
    await Promise.all([mails.add(1), mails.add(2), orders.publish(1)])
    await vi.waitUntil(async () => (await readBlockStatistics(dure.store)).dead_letters === 3, 30_000)
  }
  const trip = dure.saga('trip', (steps) => steps.step('room', () => 1))
  for (let i = 0; i < 7; i++) await mails.add(i)
  for (let i = 0; i < 5; i++) await orders.publish(i)
  for (let i = 0; i < 4; i++) await trip.start(undefined, { id: `t-${i}` })
  await dure.schedule('report', YEARLY, () => {})
  await mails.schedules.put('digest', YEARLY, 'alice')
}

async function addData(dure: Dure): Promise<void> {
  const { store } = dure
  for (const name of ['accounts', 'zoo']) await dure.keyspace(name).put(`first of ${name}`, 1)
  await store.put(
    settingsKey('likes'),
    encodeSettings({ copy: 'quorum', copies: 2, write: 1, read: 1, conflicts: 'newest' }),
  )
  await dure.blobs('photos').put(MARKUP, utf8('x'.repeat(2_048)))
  await dure.cache('answers', { ttlMs: 3_600_000 }).set('key', 42)
  await putLink(store, await getLink(store, LINK, {}), LINK, {})
}

describe.runIf(requireChromium())('the sections of a cluster with data', () => {
  const logger = { debug() {}, info() {}, warn() {}, error() {} }
  const dure = new Dure(new ReferenceStore(new ReferenceModel()), undefined, { logger })
  const fake = new FakeNodes()
  let dashboard: RunningDashboard
  let browser: Browser
  let page: Page

  beforeAll(async () => {
    await Promise.all([fake.start(), addWork(dure), addData(dure)])
    dashboard = await startDashboard({
      playStory: playOnThread,
      port: 0,
      commands: { program: 'dure', where: '' },
      nodes: () => fake.nodes,
      act: fake.act,
      connect: async () => dure,
      keyspace: fake.keyspace as KeyspaceRequester,
    })
    browser = await launchChromium()
    page = await browser.newPage()
    // The timeline is a canvas, so record the text that is drawn on it.
    await page.addInitScript(`window.drawn = []
      const { fillText } = CanvasRenderingContext2D.prototype
      CanvasRenderingContext2D.prototype.fillText = function (text, ...position) {
        drawn.push(text)
        fillText.call(this, text, ...position)
      }`)
  })
  afterAll(async () => {
    await browser?.close()
    await dashboard?.close()
    fake.close()
  })

  const open = (path: string) => page.goto(`http://127.0.0.1:${dashboard.port}/#/${path}`)
  const click = (name: string) => page.getByRole('link', { name, exact: true }).click()
  const texts = (selector: string) => expect.poll(() => page.locator(selector).allTextContents())
  const column = (title: string) => texts(`td[data-title="${title}"]`)
  async function lane(name: string) {
    const drawn = await page.evaluate<string[]>('drawn')
    const [, value, scale] = drawn.slice(drawn.lastIndexOf(name))
    return { value, scale }
  }

  test('the overview, the timeline and the lists show the same counts', async () => {
    const totals = { 'Dead letters': '3', 'Waiting jobs': '7', 'Consumer lag': '5', 'Open sagas': '4' }
    fake.blocks = await readBlockStatistics(dure.store)
    await open('overview')
    for (const [name, value] of Object.entries(totals)) await texts('.totals a').toContain(name + value)
    await texts('.findings a').toEqual([
      expect.stringContaining('mails 2 dead letters'),
      expect.stringContaining('billing 1 dead letter'),
    ])
    await click('Cluster')
    for (const [name, value] of Object.entries(totals))
      await expect.poll(() => lane(name)).toMatchObject({ value })
    await click('Queues')
    await column('Dead letters').toEqual(['2'])
    await column('Waiting').toEqual(['7'])
    await click('Topics')
    await column('Dead letters').toEqual(['1'])
    await column('Lag').toEqual(['5'])
    await click('Sagas')
    await page.getByRole('row', { name: 'trip 4 0 0 0' }).waitFor()
  })

  test('the topics page lists each version of a projection, with its lag and its error', async () => {
    const from = dure.topic<number>('orders')
    const handle = ({ data }: { data: number }) =>
      data === 3 ? Promise.reject(new Error(MARKUP)) : undefined
    const running = await dure.projection('totals', { from, version: 1, handle }).run()
    onTestFinished(async () => void (await running.close().then(() => dure.deleteKeyspace('totals-v1'))))
    await open('topics')
    const row = page.getByRole('row', { name: /^totals 1 stuck orders store 1 2 / })
    await row.getByText(`${MARKUP}. To continue, deploy a handle`).waitFor()
  })

  test('the page of a group shows a failing event, and dead-letters it', async () => {
    const refunds = dure.topic('refunds', { key: () => 'o-17' })
    const member = await refunds.subscribe('bank', () => Promise.reject(new Error(MARKUP)))
    onTestFinished(async () => void (await member.close().then(() => refunds.remove())))
    await refunds.publish(1)
    await open('topics/refunds/groups/bank')
    await page
      .getByRole('row', { name: /^o-17 / })
      .getByText(MARKUP)
      .waitFor()
    await page.getByRole('button', { name: 'Dead-letter o-17' }).click()
    await page.getByRole('dialog').getByRole('button', { name: 'Dead-letter' }).click()
    await page.getByRole('button', { name: 'Discard o-17' }).waitFor()
  })

  test('the lag of a topic in Kafka is shown as unknown, and not as zero', async () => {
    // Offsets of several partitions can only belong to Kafka.
    const key = new GroupRows('orders', 'billing').position(0)
    const { value } = await dure.store.get(key)
    onTestFinished(async () => void (await dure.store.put(key, value!)))
    await dure.store.put(key, utf8('0.0.0'))
    fake.blocks = await readBlockStatistics(dure.store)
    await open('overview')
    await texts('.totals a').toContain('Consumer lagunknown')
    await page.getByText('not connected to Kafka').waitFor()
    await click('Cluster')
    await expect.poll(() => lane('Consumer lag')).toMatchObject({ value: '0+' })
    await click('Topics')
    await column('Lag').toEqual(['unknown'])
    await page.getByText('not connected to Kafka').waitFor()
  })

  test('a lane has a scale and marks a lower bound, and the only table beside it lists the nodes', async () => {
    fake.blocks = {
      ...(await readBlockStatistics(dure.store)),
      jobs_waiting: 130,
      lower_bounds: ['jobs_waiting'],
    }
    await open('cluster')
    await expect.poll(() => lane('Waiting jobs')).toEqual({ value: '130+', scale: '200' })
    expect(await page.getByRole('table').count()).toBe(1)
  })

  test('the list of keyspaces and the picker have the same keyspaces, without internal ones', async () => {
    await open('data/keyspaces')
    await texts('tbody th').toEqual(['accounts', 'likes', 'zoo'])
    await click('zoo')
    await texts('option').toEqual(['accounts', 'likes', 'zoo'])
    await texts('tbody th').toEqual(['first of zoo'])
  })

  test('blobs and caches are listed with their sizes', async () => {
    await open('data/caches')
    await page.getByRole('row', { name: 'answers 1 5 B' }).waitFor()
    await click('Blobs')
    await click('photos')
    await page.getByRole('row', { name: `${MARKUP} 2.0 KiB` }).waitFor()
  })

  test('a link says that it has not reported, and then why it is behind', async () => {
    await open('data/links')
    await page.getByRole('row', { name: 'accounts eu ⇄ us eu wins No report yet' }).waitFor()
    const notedMs = Date.now()
    await putLinkState(dure.store, LINK, {
      copied: 0,
      notedMs,
      waitingSinceMs: notedMs - 7_260_000,
      problem: MARKUP,
    })
    await column('Error').toEqual([MARKUP])
    await column('Outgoing changes').toEqual([expect.stringMatching(/^2 h.* behind$/)])
  })

  test('a service whose process has ended needs attention, and is listed as down until it is back', async () => {
    const instance = { id: 'a', url: 'http://127.0.0.1:1', by: MARKUP, since: 0 }
    await new InstanceRecords(dure[internal].context, 'stock').write(instance)
    await open('overview')
    await page.getByRole('link', { name: /^Service stock Down/ }).click()
    await page.getByRole('row', { name: `stock Down ${MARKUP} ${instance.url}` }).waitFor()
    await dure.service('stock').register({ url: 'http://127.0.0.1:2' })
    await page.getByRole('row', { name: /^stock Registered/ }).waitFor()
  })

  test('a link to a trace waits until the trace arrives', async () => {
    fake.hasTrace = false
    await open(TRACE)
    await page.getByText('the request was not sampled').waitFor()
    fake.hasTrace = true
    await page.getByRole('heading', { name: 'POST /orders' }).waitFor()
    await page.locator('.waterfall .failed').waitFor()
  })

  test.each([
    'overview',
    'schedules',
    'data/keys',
    'data/keyspaces',
    'data/keyspaces/likes',
    'data/blobs/photos',
    'data/links',
    'services',
    'traces',
    TRACE,
    'cluster',
    'cluster/users',
  ])('%s is accessible, and fits a phone', async (path) => {
    await page.goto('about:blank')
    await open(path)
    await page.locator('tbody, .totals, .empty').first().waitFor()
    await page.evaluate(axe.source)
    const { violations } = await page.evaluate<axe.AxeResults>('axe.run()')
    expect(violations.map(({ id, nodes }) => `${id}: ${nodes[0]!.html}`)).toEqual([])
    const wide = page.viewportSize()!
    onTestFinished(() => page.setViewportSize(wide))
    await page.setViewportSize({ width: 390, height: 800 })
    await expect.poll(() => page.evaluate('document.documentElement.scrollWidth')).toBe(390)
  })

  test('scheduled functions and jobs are in one list, whose pages repeat nothing', async () => {
    await open('schedules/declared')
    await texts('tbody th').toEqual(['report', 'digest'])
    for (let i = 10; i < 60; i++) await dure.queue('mails').schedules.put(`user-${i}`, YEARLY, i)
    await click('Next page')
    await texts('tbody th').toEqual(['user-59'])
  })

  test('a user who may not read scheduled jobs still sees the scheduled functions', async () => {
    await page.route('**/v1/schedules?*', (route) =>
      route.fulfill({ status: 403, json: { message: 'not allowed' } }),
    )
    onTestFinished(() => page.unrouteAll())
    await open('schedules')
    await page.getByRole('alert').getByText('not allowed').waitFor()
    await texts('tbody th').toEqual(['report'])
  })
})
