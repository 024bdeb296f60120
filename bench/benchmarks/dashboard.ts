import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import type { Browser, Page } from 'playwright-core'
import { addressesOf, layoutOf } from '../../src/cluster/local/layout.ts'
import { askSupervisor } from '../../src/cluster/supervisor/control-client.ts'
import { type Dure, open } from '../../src/entries/index.ts'
import { freeBasePort } from '../../src/proof/clusters/free-ports.ts'
import { waitFor } from '../../src/proof/clusters/wait-for.ts'
import { UNWATCHED_MS } from '../../src/server/observer/timeline-feed.ts'
import { chromiumProgram, launchChromium } from '../../test/support/chromium.ts'
import { ServerProcess } from '../contenders/server-process.ts'
import { addedCost, NodeMeter } from '../measurement/added-cost.ts'
import { threadsCpuTimeMs } from '../measurement/cpu-time.ts'
import { median } from '../measurement/median.ts'
import { formatNumber, formatTable } from '../report/table.ts'
import { CannotRun, type Report, type Settings } from './benchmark.ts'

const [NODES, KEYS, QUEUES, TABS] = [5, 171_000, 1_000, 10]
const BATCH = 100
const WITHIN_MS = 120_000
/** The number of measured periods for each page. */
const ROUNDS = { quick: 1, normal: 3, full: 20 } as const
/** In one period, the tabs read each list twice, or once on a node. */
const SECONDS = 5
const STARTS = 5
/** The log changes constantly, so the page refreshes at its maximum rate. */
const WRITE_INTERVAL_MS = 500
/** The time from showing the tabs until one requests the full state, and from hiding them until the nodes' streams end. */
const SETTLING_MS = { shown: 1_500, hidden: UNWATCHED_MS + 1_200 } as const
const PROGRAM = join(import.meta.dirname, '../../src/cli/main.ts')

/** Measures the dashboard of a full cluster in Chromium: its load time, and the CPU cost of open tabs on the nodes. */
export async function dashboard(settings: Settings): Promise<Report> {
  const { directory, progress, rounds = ROUNDS[settings.mode], seconds = SECONDS } = settings
  if (chromiumProgram === undefined) throw new CannotRun('install Chromium, or set CHROMIUM to its path')
  if (!threadsCpuTimeMs(process.pid)) throw new CannotRun('it reads CPU times from /proc/PID/task')
  await using cluster = await startCluster(directory)
  await using dure = await open({ connect: cluster.peers })
  progress(`writing ${formatNumber(KEYS)} keys and ${formatNumber(QUEUES)} queues`)
  await fill(dure)
  await using _writer = keepWriting(dure)
  await using browser = await launchChromium()
  const pages: { readonly server: string; readonly starts: Start[]; readonly tabs: Tabs }[] = []
  for (const [server, url] of Object.entries(cluster.pages)) {
    const starts: Start[] = []
    while (starts.length < STARTS) starts.push(await start(browser, url))
    pages.push({ server, starts, tabs: await openTabs(browser, url) })
  }
  const meter = new NodeMeter(cluster.nodes)
  let wasShown = true
  const measure = async (shown?: (typeof pages)[number]): Promise<void> => {
    progress(shown === undefined ? 'no tabs' : `tabs of ${shown.server}`)
    await shown?.tabs.show()
    await delay(wasShown ? SETTLING_MS.hidden : SETTLING_MS.shown)
    const before = pages.map(({ tabs }) => tabs.requests())
    await meter.measure(shown?.server, seconds)
    for (const [i, page] of pages.entries()) {
      const requests = page.tabs.requests() - before[i]!
      if (page === shown ? requests === 0 : requests > 0)
        throw new Error(`${page === shown ? 'visible' : 'hidden'} tabs made ${requests} requests`)
    }
    await shown?.tabs.hide()
    wasShown = shown !== undefined
  }
  const lacking = () => pages.filter(({ server }) => addedCost(meter.calmPeriods(), server).length < rounds)
  await measure()
  // Repeats periods that were excluded.
  for (let round = 0; lacking().length > 0; round++) {
    if (round === 3 * rounds)
      throw new CannotRun('the nodes compared their replicas in most periods: lower --seconds')
    for (const page of round % 2 === 0 ? lacking() : lacking().toReversed()) await measure(page)
    await measure()
  }
  const periods = meter.calmPeriods()
  const results = pages.map(({ server, starts }) => ({ server, starts, added: addedCost(periods, server) }))
  return { benchmark: 'dashboard', data: { results, periods }, text: tableOf(results) }
}

interface Start {
  /** From the navigation until the first text is painted. */
  readonly paintedMs: number
  /** Until the nodes and the timeline lanes are shown. */
  readonly wholeMs: number
}

interface Result {
  readonly server: string
  readonly starts: readonly Start[]
  /** Percent of a core, for each period with tabs and each node. */
  readonly added: readonly (readonly number[])[]
}

type Tabs = Awaited<ReturnType<typeof openTabs>>

async function startCluster(parent: string) {
  mkdirSync(parent, { recursive: true })
  const directory = join(parent, 'cluster')
  const basePort = await freeBasePort()
  const up = new ServerProcess({
    program: process.execPath,
    args: [PROGRAM, 'up', '--directory', directory, '--base-port', String(basePort), '--otlp-port', '0'],
    logPath: join(parent, 'up.log'),
  })
  const page = await waitFor('dure up', WITHIN_MS, async () => /^open (http:\S+)$/m.exec(up.lastOutput)?.[1])
  const nodes = addressesOf(layoutOf(NODES, basePort))
  const processes = await askSupervisor(directory, { command: 'nodes' })
  return {
    pages: { 'dure up': page, 'a node': `http://${nodes[0]!.http}` },
    peers: nodes.map(({ peer }) => peer),
    nodes: nodes.map(({ http }, i) => ({ http, pid: processes[i]!.pid! })),
    [Symbol.asyncDispose]: () => up.stop(WITHIN_MS),
  }
}

async function fill(dure: Dure): Promise<void> {
  const places = dure.keyspace('places')
  const place = { name: 'Seoul', lat: 37.566, lng: 126.9784, country: 'KR' }
  let next = 0
  const writer = async (): Promise<void> => {
    while (next < KEYS / BATCH) {
      const batch = next++
      await dure.transact(
        (tx) => {
          if (batch < QUEUES) tx.add(dure.queue(`queue-${batch}`), { to: 'alice' })
          for (let key = 0; key < BATCH; key++) tx.put(places, `${batch}/${key}`, place)
        },
        { timeoutMs: WITHIN_MS },
      )
    }
  }
  await Promise.all(Array.from({ length: 16 }, writer))
}

/** Changes a key that the tabs show, until it is disposed of. */
function keepWriting(dure: Dure): AsyncDisposable {
  const places = dure.keyspace('places')
  let isStopped = false
  const writing = (async () => {
    for (let visits = 0; !isStopped; visits++)
      await Promise.all([places.put('0/0', { visits }, { timeoutMs: WITHIN_MS }), delay(WRITE_INTERVAL_MS)])
  })()
  // The error is thrown when the writer is disposed of.
  writing.catch(() => {})
  return {
    [Symbol.asyncDispose]() {
      isStopped = true
      return writing
    },
  }
}

/** Loads the page in a new browser profile, with an empty cache. */
async function start(browser: Browser, url: string): Promise<Start> {
  await using page = await browser.newPage()
  await page.goto(url, { waitUntil: 'commit' })
  return await page.evaluate<Start>(`(async () => {
    const painted = () => performance.getEntriesByName('first-contentful-paint')[0]
    while (!painted() || !document.querySelector('.chart canvas.overlay')) {
      if (performance.now() > ${WITHIN_MS}) throw new Error('the page shows no timeline')
      await new Promise(requestAnimationFrame)
    }
    return { paintedMs: painted().startTime, wholeMs: performance.now() }
  })()`)
}

/** Half of the tabs show keys, and half show queues. They are hidden at first; when shown, all are visible, as in windows side by side. */
async function openTabs(browser: Browser, url: string) {
  const context = await browser.newContext()
  let requests = 0
  context.on('request', () => requests++)
  const setHidden = (page: Page, isHidden: boolean) =>
    page.evaluate(`Object.defineProperty(document, 'hidden', { value: ${isHidden}, configurable: true })
      document.dispatchEvent(new Event('visibilitychange'))`)
  for (let tab = 0; tab < TABS; tab++) {
    const page = await context.newPage()
    await page.goto(`${url}/#/${tab % 2 === 0 ? 'data' : 'queues'}`)
    await page.locator('tbody tr').first().waitFor()
    await setHidden(page, true)
  }
  const setAll = async (isHidden: boolean): Promise<void> => {
    for (const page of context.pages()) await setHidden(page, isHidden)
  }
  return { show: () => setAll(false), hide: () => setAll(true), requests: () => requests }
}

const percent = (value: number): string => `${value.toFixed(2)} %`

function tableOf(results: readonly Result[]): string {
  const times = (all: number[]): string => `${formatNumber(median(all))} (${formatNumber(Math.max(...all))})`
  const titles = [
    'first text, ms (slowest)',
    'whole page, ms (slowest)',
    `${TABS} tabs add: all nodes together`,
    'the busiest node',
    'in each period',
  ]
  return formatTable(
    [{ title: 'page of', align: 'left' }, ...titles.map((title) => ({ title, align: 'right' as const }))],
    results.map(({ server, starts, added }) => {
      const byNode = added[0]!.map((_, node) => added.map((period) => period[node]!))
      const [most] = byNode.toSorted((a, b) => median(b) - median(a))
      return [
        server,
        times(starts.map(({ paintedMs }) => paintedMs)),
        times(starts.map(({ wholeMs }) => wholeMs)),
        percent(byNode.reduce((sum, periods) => sum + median(periods), 0)),
        percent(median(most!)),
        most!.map((share) => share.toFixed(2)).join(', '),
      ]
    }),
  )
}
