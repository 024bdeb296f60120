import type { Browser, Page, Request } from 'playwright-core'
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { Dure } from '../../src/app/dure.ts'
import { playOnThread } from '../../src/cli/simulate/play-on-thread.ts'
import { keyspaceInState } from '../../src/cluster/wire/testing/keyspace-in-state.ts'
import type { RunningDashboard } from '../../src/dashboard/api/serve-on-loopback.ts'
import { startDashboard } from '../../src/dashboard/api/start-dashboard.ts'
import { encodeUser, userKey } from '../../src/ports/access/user.ts'
import { encodeSettings, settingsKey } from '../../src/ports/cluster/keyspace-settings.ts'
import { ReferenceModel } from '../../src/ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../src/ports/key-value/reference/reference-store.ts'
import type { KeyspaceRequester } from '../../src/server/api/console/cluster-routes.ts'
import { contentsRoute, createListCache } from '../../src/server/api/console/contents-route.ts'
import { sampleLists } from '../../src/server/api/console/sample-lists.ts'
import { routerOf } from '../../src/server/api/router.ts'
import { launchChromium, requireChromium } from '../support/chromium.ts'
import { FakeNodes } from './fake-nodes.ts'

const fake = new FakeNodes()
const store = new ReferenceStore(new ReferenceModel())
let dashboard: RunningDashboard
let url: string

beforeAll(async () => {
  await fake.start()
  const commands = { program: 'dure', where: '' }
  dashboard = await startDashboard({
    playStory: playOnThread,
    port: 0,
    commands,
    nodes: () => fake.nodes,
    act: fake.act,
    connect: async () => store,
    keyspace: fake.keyspace as KeyspaceRequester,
  })
  url = `http://127.0.0.1:${dashboard.port}`
})
afterAll(() => {
  dashboard.close()
  fake.close()
})

test('an action requires the origin and the token of the dashboard page', async () => {
  const page = await (await fetch(url)).text()
  const token = /name="dure-token" content="([\w-]+)"/.exec(page)![1]!
  const heal = (headers: Record<string, string>) =>
    fetch(`${url}/v1/dashboard/actions`, {
      method: 'POST',
      body: '{"command":"heal"}',
      headers: { 'content-type': 'application/json', ...headers },
    }).then(({ status }) => status)
  expect(await heal({})).toBe(403)
  expect(await heal({ 'x-dure-token': token })).toBe(403)
  expect(await heal({ origin: url, 'x-dure-token': 'a'.repeat(token.length) })).toBe(403)
  expect(await heal({ origin: 'http://example.com', 'x-dure-token': token })).toBe(403)
  expect(fake.acted).toEqual([])
  expect(await heal({ origin: url, 'x-dure-token': token })).toBe(200)
  expect(fake.acted.splice(0)).toEqual([{ command: 'heal' }])
})

test('a cached list reports its age in the Age header', async () => {
  vi.useFakeTimers({ toFake: ['performance'] })
  onTestFinished(() => void vi.useRealTimers())
  const listCache = createListCache()
  const routes = routerOf([contentsRoute], { dependenciesOf: () => ({ store, listCache }) })
  const age = async () => (await routes.request('/v1/contents?kind=locks')).headers.get('age')
  expect(await age()).toBe('0')
  vi.advanceTimersByTime(1_200)
  expect(await age()).toBe('2')
})

describe.runIf(requireChromium())('in a browser', () => {
  let browser: Browser
  let page: Page
  const problems: string[] = []

  beforeAll(async () => {
    browser = await launchChromium()
    page = await browser.newPage({ viewport: { width: 1280, height: 900 } })
    page.on('pageerror', (error) => problems.push(String(error)))
    page.on('console', (message) => message.type() === 'error' && problems.push(message.text()))
  })
  afterAll(() => browser?.close())

  test('the main heading says that all nodes are healthy, and a button kills a node, which is then shown as stopped', async () => {
    await page.goto(url)
    const heading = page.getByRole('heading', { level: 1 })
    await expect.poll(() => heading.textContent()).toBe('All 3 nodes are healthy')
    await page.getByRole('button', { name: 'Kill node 3' }).click()
    await expect.poll(() => heading.textContent()).toBe('Node 3 is stopped')
    expect(fake.acted).toEqual([{ command: 'kill', node: 3 }])
    await expect.poll(() => page.locator('.command-bar').textContent()).toContain('dure kill 3')
    expect(problems).toEqual([])
  })

  test('dragging a line across the nodes previews the command, and then partitions the network', async () => {
    const { x, y, width, height } = (await page.locator('.cluster-now .ring').boundingBox())!
    await page.mouse.move(x + 0.1 * width, y + 0.4 * height)
    await page.mouse.down()
    await page.mouse.move(x + 0.9 * width, y + 0.4 * height)
    await expect.poll(() => page.locator('.command-bar').textContent()).toContain('partition --split "1|2,3"')
    await page.mouse.up()
    await expect.poll(() => fake.acted.at(-1)).toEqual({ command: 'partition', split: '1|2,3' })
  })

  test('the keyboard moves the time cursor into the past, and the URL links to that moment', async () => {
    const heading = () => page.getByRole('heading', { level: 1 }).textContent()
    await page.getByRole('slider').press('Shift+ArrowLeft')
    await page.getByRole('slider').press('PageDown')
    await expect.poll(heading).toMatch(/^All 3 nodes/)
    await using colleague = await browser.newPage()
    await colleague.goto(page.url())
    await expect.poll(() => colleague.getByRole('heading', { level: 1 }).textContent()).toBe(await heading())
    await page.getByRole('slider').press('Escape')
    await expect.poll(heading).toBe('Node 3 is stopped')
    expect(page.url()).toBe(`${url}/#/cluster`)
  })

  test('partitions without a leader are reported both in the served HTML and after the script runs', async () => {
    const all = Array.from({ length: 90 }, (_, i) => i + 1)
    fake.partitions = { total: 90, kept: all, led: all.slice(44), without_leader: all.slice(0, 44) }
    onTestFinished(() => void (fake.partitions = undefined))
    const meaning = /^44 partitions have no leader .{50,70} The other 2 nodes serve the remaining keys/
    await expect.poll(() => page.locator('.verdict .meaning').textContent()).toMatch(meaning)
    expect(/"meaning"><p>([^<]*)/.exec(await (await fetch(url)).text())![1]).toMatch(meaning)
  })

  test('the banner names the keyspaces that lack replicas, and a rebuild shows its progress', async () => {
    onTestFinished(() => void (fake.keyspaces = undefined))
    await page.goto(url)
    const banner = () => page.locator('.verdict').textContent()
    const rebuild = { done: 3, total: 8, unit: 'partitions' } as const
    fake.keyspaces = [
      keyspaceInState('visits', 'under-replicated', { rebuild }),
      keyspaceInState('carts', 'healthy'),
    ]
    await expect.poll(banner).toContain('Keyspace visits is under-replicated')
    await page.getByRole('progressbar', { name: 'Rebuilding: 3 of 8 partitions complete' }).waitFor()
    fake.keyspaces = [keyspaceInState('visits', 'unavailable')]
    await page.locator('.verdict.stopped', { hasText: 'Keyspace visits is unavailable' }).waitFor()
    expect(await page.locator('.replicas code').textContent()).toBe('dure keyspace recover visits')
    expect(await (await fetch(url)).text()).toContain('<h1>Keyspace visits is unavailable</h1>')
    fake.keyspaces = undefined
    await page.locator('.replicas').waitFor({ state: 'detached' })
  })

  test('the banner names a node that is catching up, and a list says how far each replica is behind', async () => {
    onTestFinished(() => void Object.assign(fake, { keyspaces: undefined, catchingUp: [] }))
    await page.goto(url)
    const replica = { node: 3, behind: 4_253, unit: 'entries', stalled_seconds: 0 } as const
    fake.keyspaces = [keyspaceInState('carts', 'under-replicated', { replicas: 2 })]
    fake.catchingUp = [
      { ...replica, keyspace: '+system', snapshot_bytes: 12 << 20 },
      { ...replica, keyspace: 'carts', unit: 'keys', stalled_seconds: 45 },
    ]
    await page.locator('.verdict.going-on', { hasText: 'Node 3 is catching up' }).waitFor()
    expect(await page.locator('.replicas li').allTextContents()).toEqual([
      expect.stringMatching(/Main log.*catching up.*4\s253 entries behind.*12\.0 MiB of a snapshot/),
      expect.stringMatching(/carts.*stalled.*about 4\s253 keys behind.*No progress for 45 s/),
    ])
    Object.assign(fake, { keyspaces: undefined, catchingUp: [] })
    await page.locator('.replicas').waitFor({ state: 'detached' })
  })

  test('a value is shown as it changes, and written only in place of the version that was read', async () => {
    const accounts = new Dure(store).keyspace<string>('accounts')
    const markup = '<img src=x onerror=alert(1)>'
    await accounts.put(markup, 'first')
    await page.getByRole('link', { name: 'Data' }).click()
    await page.getByRole('button', { name: markup }).click()
    const value = page.getByRole('textbox', { name: 'Value' })
    await value.fill('"by the page"')
    await page.getByRole('button', { name: 'Overwrite version' }).click()
    await expect.poll(async () => (await accounts.get(markup)).value).toBe('by the page')

    await value.fill('"too late"')
    await accounts.put(markup, 'meanwhile')
    await page.getByRole('button', { name: 'Changed to version' }).waitFor()
    await page.getByRole('button', { name: 'Overwrite version' }).click()
    await expect.poll(() => page.locator('.value output.problem').textContent()).toContain('version')
    expect((await accounts.get(markup)).value).toBe('meanwhile')
    // The browser tells of each answer that is no success.
    await expect.poll(() => problems).toEqual([expect.stringContaining('412')])
    problems.length = 0
  })

  test('a browser has one stream for all its tabs, and another tab takes over when that one is closed', async () => {
    await using context = await browser.newContext()
    const streams = new Set<Request>()
    context.on('request', (request) => {
      if (request.headers().accept === 'text/event-stream') streams.add(request)
    })
    context.on('requestfailed', (request) => streams.delete(request))
    const readers = () =>
      [...streams].map((request) => request.frame().page()).filter((tab) => !tab.isClosed())
    const tabs = [await context.newPage(), await context.newPage()]
    for (const tab of tabs) await tab.goto(url)
    await expect.poll(() => readers().length).toBe(1)
    const [reader] = readers()
    const listener = tabs.find((tab) => tab !== reader)!
    let asked = 0
    listener.on('request', (request) => request.url().includes('/v1/dashboard?') && asked++)
    const age = () => listener.locator('.node.dead .label').textContent()
    const requestsForNews = async () => {
      const [before, shown] = [asked, await age()]
      await expect.poll(age).not.toBe(shown)
      return asked - before
    }
    await expect.poll(requestsForNews).toBe(0)
    await reader!.close()
    await expect.poll(() => readers().length === 1 && readers()[0] === listener).toBe(true)
  })

  test('indexes and versions after a restore fit into their columns', async () => {
    const before = fake.commitIndex
    fake.commitIndex = 1_000_000_345
    onTestFinished(() => void (fake.commitIndex = before))
    const accounts = new Dure(store).keyspace<string>('accounts')
    await accounts.put('restored', 'yes')
    onTestFinished(async () => void (await accounts.delete('restored')))
    await using other = await browser.newPage({ viewport: { width: 1280, height: 900 } })
    await other.route(/\/range/, async (route) => {
      const body = await (await fetch(route.request().url())).text()
      await route.fulfill({ body: body.replaceAll(/"version":\d+/g, `"version":${fake.commitIndex}`) })
    })
    for (const [section, table] of Object.entries({ cluster: '.nodes', data: '.keys' })) {
      await other.goto(`${url}/#/${section}`)
      const cell = other.locator(`${table} td`, { hasText: /^1.000.000.345$/ }).first()
      expect(await cell.evaluate((td) => td.scrollWidth - td.clientWidth), table).toBe(0)
    }
    await other.unrouteAll({ behavior: 'ignoreErrors' })
  })

  test('the table of nodes needs no scrolling at any width', async () => {
    await using other = await browser.newPage()
    await other.goto(url)
    for (const width of [390, 700, 768, 1_024, 1_081, 1_100]) {
      await other.setViewportSize({ width, height: 900 })
      for (const box of [other.locator('.cluster-now .scroll'), other.locator('html')])
        expect(await box.evaluate((box) => box.scrollWidth - box.clientWidth), `${width} px`).toBe(0)
    }
  })

  test('keys are not read again while no log moves, and only a few times after a write', async () => {
    fake.lastIndex = 9
    onTestFinished(() => void (fake.lastIndex = undefined))
    const told = async () => (await fetch(`${url}/v1/dashboard`)).text()
    await expect.poll(told).toMatch(/("last_index":9\b.*){2}/)
    await using other = await browser.newPage()
    await other.clock.install()
    await other.goto(`${url}/#/data`)
    await other.locator('.keys tbody tr').first().waitFor()
    // Only the test moves the time of the page from here on.
    await other.clock.pauseAt(Date.now() + 60_000)
    await other.evaluate(`window.asked = []
      window.fetch = ((fetch) => (url, options) => (asked.push(url), fetch(url, options)))(fetch)`)
    const readsWithin = async (seconds: number, of = '/range', act?: () => Promise<void>) => {
      await other.evaluate('asked = []')
      await act?.()
      for (let second = 0; second < seconds; second++) {
        await other.clock.runFor(1_000)
        await other.evaluate(() => fetch('/v1/contents?kind=locks'))
      }
      return (await other.evaluate<string[]>('asked')).filter((asked) => asked.includes(of)).length
    }
    const readsAfterWrite = async (of?: string) => {
      fake.lastIndex!++
      await expect.poll(told).toMatch(new RegExp(`("last_index":${fake.lastIndex}\\b.*){2}`))
      return readsWithin(10, of)
    }
    await expect.poll(() => readsWithin(4)).toBe(0)
    await expect.poll(() => readsWithin(1)).toBeGreaterThan(0)
    await expect.poll(() => readsAfterWrite()).toBeOneOf([1, 2, 3])
    const readsOfMenu = async () => {
      await other.getByRole('combobox').blur()
      return readsWithin(1, 'kind=keyspaces', () => other.getByRole('combobox').focus())
    }
    await expect.poll(async () => [await readsOfMenu(), await readsOfMenu()]).toEqual([1, 1])
    // The server shares a response that it read before the write, so the page keeps polling.
    await other.route(/kind=verdicts/, async (route) =>
      route.fulfill({ headers: { age: '60' }, json: { items: [], hasMore: false } }),
    )
    await other.goto(`${url}/#/cluster`)
    await expect.poll(() => readsAfterWrite('kind=verdicts')).toBeGreaterThanOrEqual(3)
  })

  test('a key of a keyspace without a leader is shown on the nodes that keep it', async () => {
    const settings = { copy: 'quorum', copies: 2, write: 1, read: 1, conflicts: 'newest' } as const
    await store.put(settingsKey('likes'), encodeSettings(settings))
    await page.getByRole('link', { name: 'Keyspaces' }).click()
    await page.getByRole('link', { name: 'leaderless: 2 replicas' }).click()
    await page.getByRole('searchbox', { name: 'Find a key' }).fill('post-7')
    await expect
      .poll(() => page.locator('.keeps').getAttribute('aria-label'))
      .toBe('Node 1: stale. Node 3: newest')
    expect(problems).toEqual([])
  })

  test('a user who may not read the audit log sees the refusal, and the page does not repeat the request', async () => {
    const other = await browser.newPage()
    await other.clock.install()
    let asked = 0
    await other.route(/kind=(audit|users)/, (route) => {
      asked++
      return route.fulfill({ status: 403, json: { message: 'shop may not list <users>' } })
    })
    await other.goto(url)
    await other.getByRole('link', { name: 'Users' }).click()
    await expect.poll(() => other.getByText('shop may not list <users>').count()).toBe(2)
    await other.clock.runFor(10_000)
    await other.evaluate(() => fetch('/v1/contents?kind=locks'))
    expect(asked).toBe(2)
    await other.close()
  })

  test('a page whose token is no longer valid says so and stops polling, and its title shows no stale state', async () => {
    await using other = await browser.newPage()
    await other.clock.install()
    await other.goto(url)
    for (const hidden of [true, false]) {
      await other.evaluate(`Object.defineProperty(document, 'hidden', { value: ${hidden}, configurable: true })
        document.dispatchEvent(new Event('visibilitychange'))`)
      await expect.poll(() => other.title()).toMatch(hidden ? /^Dure$/ : / · Dure$/)
    }
    const asked: string[] = []
    await other.route(/dashboard\?/, (route) => {
      asked.push(route.request().headers().accept === 'text/event-stream' ? 'stream' : 'round')
      return route.fulfill({ status: 401, json: { message: 'the token is no longer good' } })
    })
    // The server ends the stream of such a user. So does this.
    await other.evaluate(`document.dispatchEvent(new Event('visibilitychange'))`)
    await other.getByText('the token is no longer good').waitFor()
    await other.clock.runFor(10_000)
    await other.evaluate(() => fetch('/v1/contents?kind=locks'))
    // The tab may just have been opening its stream when the token ended.
    expect(asked.toSorted().join()).toBeOneOf(['round', 'round,stream'])
    expect(await other.title()).toBe('Dure')
  })

  test('the trace pages show the finding, the waterfall of spans, and the calls between services', async () => {
    await page.getByRole('link', { name: 'Traces' }).click()
    await page.getByRole('link', { name: 'POST /orders' }).click()
    await expect
      .poll(() => page.locator('.waterfall .failed').textContent())
      .toContain('stock lock <b>busy</b>')
    await expect
      .poll(() => page.locator('.banner').allTextContents())
      .toEqual(['The call "lock" from orders to stock failed: <b>busy</b>'])
    await page.getByRole('link', { name: 'Services' }).click()
    await page.getByRole('row', { name: 'orders stock 8' }).waitFor()
    await page.getByRole('link', { name: 'Traces' }).click()
    await page.getByRole('row', { name: 'to stock failed: <b>busy</b>' }).waitFor()
    expect(problems).toEqual([])
  })

  test('the timeline links to keys, locks and users at the selected time, also after the leader has died', async () => {
    const dure = new Dure(store)
    const accounts = dure.keyspace<string>('accounts')
    const mails = dure.queue('mails')
    await using _worker = await mails.work(() => Promise.reject(new Error('no stamp')), { attempts: 1 })
    await expect((await mails.add('first')).result()).rejects.toThrow()
    const trip = dure.saga('trip', (steps) => steps.step('room', () => 1))
    await using _sagas = await trip.work()
    await (await trip.start(undefined, { id: 't-1' })).result()
    await accounts.put('changed', 'before')
    await accounts.put('stays', 'as it was')
    fake.commitIndex = Number((await accounts.get('stays')).version)
    fake.lists = { ...(await dure.lock('bill/7', () => sampleLists(store))), steps: null }
    await expect
      .poll(async () => (await fetch(`${url}/v1/dashboard/list?kind=locks`)).text())
      .toContain('bill/7')
    const atMs = Date.now()
    await accounts.put('changed', 'afterwards')
    for await (const letter of mails.deadLetters()) await letter.discard()
    for (const [name, createdMs] of Object.entries({ alice: atMs, bob: atMs + 1 }))
      await store.put(userKey(name), encodeUser({ fingerprint: '', roles: [], createdMs }))
    await dure.queue('later').add('second')
    await fake.act({ command: 'kill', node: 2 })

    const iso = (ms: number) => new Date(ms).toISOString()
    const choose = (ms: number) => page.goto(`${url}/#at=${iso(ms)}&from=${iso(ms - 60_000)}&to=${iso(ms)}`)
    const open = (name: string) => page.getByRole('link', { name, exact: true }).last().click()
    const main = page.getByRole('main')
    const text = () => main.textContent()
    await choose(atMs)
    await open('Keys')
    await expect.poll(text).toMatch(/changedwritten since.*stays"as it was"/)
    await main.getByRole('button', { name: 'stays' }).click()
    expect(await main.getByRole('textbox', { name: 'Value' }).isEditable()).toBe(false)
    await main.getByRole('combobox').selectOption('likes')
    await expect.poll(text).toContain('has its own version numbers')
    await open('Keyspaces')
    await expect.poll(text).toMatch(/show the current state.*likes/)
    await open('Locks')
    await page.reload()
    await expect.poll(text).toMatch(/bill\/7.*The leader read this list/)
    await choose(atMs)
    await open('Users and audit log')
    await expect.poll(text).toContain('alice')
    expect(await text()).not.toContain('bob')
    await choose(atMs - 600_000)
    await open('Locks')
    await expect.poll(text).toContain('No list was recorded')
    await page.getByRole('button', { name: 'Back to live' }).click()
    await expect.poll(text).toContain('No lock is held')
    expect(page.url()).toBe(`${url}/#/data/locks`)
    await choose(atMs)
    await open('Queues')
    await main.getByRole('link', { name: 'later' }).waitFor()
    expect(await text()).not.toContain('Back to live')

    // The other recorded lists are served only over HTTP.
    const past = async (query: string) => (await fetch(`${url}/v1/dashboard/list?at=${atMs}&${query}`)).json()
    expect(await past('kind=queues')).toMatchObject({ list: { items: [{ name: 'mails', failed: 1 }] } })
    expect(await past('kind=letters&name=mails')).toMatchObject({
      list: { items: [{ data: 'first', error: 'no stamp' }] },
    })
    expect(await past('kind=sagas')).toMatchObject({ list: { items: [{ name: 'trip/t-1' }] } })
    expect(await past('kind=steps&name=trip/t-1')).toEqual({ list: null })
  })
})
