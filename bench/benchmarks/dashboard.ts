import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import type { Browser } from 'playwright-core'
import { addressesOf, layoutOf } from '../../src/cli/cluster/layout.ts'
import { open } from '../../src/index.ts'
import { waitFor } from '../../src/proof/clusters/wait-for.ts'
import { askSupervisor } from '../../src/server/supervisor/control-client.ts'
import { freeBasePort } from '../../test/launch/free-base-port.ts'
import { chromiumProgram, launchChromium } from '../../test/report/chromium.ts'
import { ServerProcess } from '../contenders/server-process.ts'
import { cpuTimeMs } from '../measurement/cpu-time.ts'
import { median } from '../measurement/median.ts'
import { formatNumber, formatTable } from '../report/table.ts'
import { CannotRun, type Report, type Settings } from './benchmark.ts'

const [NODES, KEYS, QUEUES, TABS] = [5, 171_000, 1_000, 10]
const BATCH = 100
const WITHIN_MS = 120_000
/** Whole minutes: nodes compare their copies once a minute, which takes more than the tabs do. */
const SECONDS = { quick: 60, normal: 60, full: 300 } as const
const SETTLING_SECONDS_MAX = 120
const PROGRAM = join(import.meta.dirname, '../../src/cli/main.ts')

/** The page of a full cluster in Chromium: how soon it is there, and what open tabs cost the nodes. */
export async function dashboard(settings: Settings): Promise<Report> {
  const { directory, progress, rounds = 5, seconds = SECONDS[settings.mode] } = settings
  if (chromiumProgram === undefined) throw new CannotRun('install Chromium, or name it in CHROMIUM')
  if (cpuTimeMs([process.pid]) === undefined) throw new CannotRun('it reads processor times from /proc')
  await using cluster = await startCluster(directory)
  progress(`writing ${formatNumber(KEYS)} keys and ${formatNumber(QUEUES)} queues`)
  await fill(cluster.peers)
  // What the writes leave to do costs each node more than the tabs, and would count as theirs.
  const settling = await percentOfCore(cluster.pids, Math.min(SETTLING_SECONDS_MAX, 2 * seconds))
  progress(`after the writes, without tabs: ${settling.map(percent).join(', ')}`)
  await using browser = await launchChromium()
  const pages: Omit<Result, 'idle'>[] = []
  for (const [server, url] of Object.entries(cluster.pages)) {
    const starts: Start[] = []
    for (let round = 0; round < rounds; round++) starts.push(await start(browser, url))
    const tabs = await openTabs(browser, url)
    const looked = await percentOfCore(cluster.pids, seconds)
    await tabs.close()
    pages.push({ server, starts, looked })
    progress(`tabs of ${server}: ${looked.map(percent).join(', ')}`)
  }
  // Afterwards, so that work which is left over from the writes cannot make the tabs look cheap.
  const idle = await percentOfCore(cluster.pids, seconds)
  progress(`without tabs: ${idle.map(percent).join(', ')}`)
  const results = pages.map((page) => ({ ...page, idle }))
  return { benchmark: 'dashboard', data: results, text: tableOf(results) }
}

interface Start {
  /** From the navigation until the first text is painted. */
  readonly paintedMs: number
  /** Until the nodes, the lanes and the first keys are there. */
  readonly wholeMs: number
}

interface Result {
  readonly server: string
  readonly starts: readonly Start[]
  /** Percent of a core, for each node. */
  readonly looked: readonly number[]
  readonly idle: readonly number[]
}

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
  return {
    pages: { 'dure up': page, 'a node': `http://${nodes[0]!.http}` },
    peers: nodes.map(({ peer }) => peer),
    pids: (await askSupervisor(directory, { command: 'nodes' })).map(({ pid }) => pid!),
    [Symbol.asyncDispose]: () => up.stop(WITHIN_MS),
  }
}

async function fill(connect: readonly string[]): Promise<void> {
  await using dure = await open({ connect })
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

/** In a new profile: nothing is cached. */
async function start(browser: Browser, url: string): Promise<Start> {
  await using page = await browser.newPage()
  await page.goto(url, { waitUntil: 'commit' })
  return await page.evaluate<Start>(`(async () => {
    const painted = () => performance.getEntriesByName('first-contentful-paint')[0]
    while (!painted() || !document.querySelector('.keys tbody tr')) {
      if (performance.now() > ${WITHIN_MS}) throw new Error('the page shows no keys')
      await new Promise(requestAnimationFrame)
    }
    return { paintedMs: painted().startTime, wholeMs: performance.now() }
  })()`)
}

/** All are visible, as in windows side by side. Half of them show keys, and half show queues. */
async function openTabs(browser: Browser, url: string) {
  const tabs = await browser.newContext()
  for (let tab = 0; tab < TABS; tab++) {
    const page = await tabs.newPage()
    await page.goto(url)
    if (tab % 2 === 1) await page.locator('#tab-Queues').click()
    await page.locator('#tab-panel tbody tr').first().waitFor()
  }
  return tabs
}

async function percentOfCore(pids: readonly number[], seconds: number): Promise<number[]> {
  const before = pids.map((pid) => cpuTimeMs([pid])!)
  const beganMs = performance.now()
  await delay(seconds * 1_000)
  return pids.map((pid, i) => (100 * (cpuTimeMs([pid])! - before[i]!)) / (performance.now() - beganMs))
}

const percent = (value: number): string => `${value.toFixed(2)} %`

function tableOf(results: readonly Result[]): string {
  const times = (all: number[]): string => `${formatNumber(median(all))} (${formatNumber(Math.max(...all))})`
  const titles = [
    'first text, ms (slowest)',
    'whole page, ms (slowest)',
    `${TABS} tabs add: all nodes together`,
    'worst node',
  ]
  return formatTable(
    [{ title: 'page of', align: 'left' }, ...titles.map((title) => ({ title, align: 'right' as const }))],
    results.map(({ server, starts, looked, idle }) => {
      const added = looked.map((share, i) => share - idle[i]!)
      return [
        server,
        times(starts.map(({ paintedMs }) => paintedMs)),
        times(starts.map(({ wholeMs }) => wholeMs)),
        percent(added.reduce((sum, share) => sum + share)),
        percent(Math.max(...added)),
      ]
    }),
  )
}
