/** Tests of a small shop: its stock on clusters that lose nodes, and its own service under load and faults. */
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import {
  type Answer,
  type Asking,
  type CallEnd,
  type ChildCommand,
  type ChildProcesses,
  type ClusterUnderTest,
  type Cut,
  childProcesses,
  type Draw,
  eachWorker,
  type FaultKind,
  flipFlop,
  type Generator,
  type InvokeOptions,
  type LinkDisturbance,
  limit,
  mix,
  perKey,
  phases,
  type Request,
  repeat,
  retried,
  type ServiceFaults,
  type ServiceRun,
  type ServiceTest,
  sequence,
  stagger,
  type TestCluster,
  type TestClusterOptions,
  testCluster,
  testService,
  timeLimit,
  until,
  type WorkloadClient,
} from 'dure/testing'
import { checkLinearizable, models } from 'dure/verify'

async function sellThroughFaults(options: TestClusterOptions): Promise<void> {
  await using cluster: TestCluster = await testCluster(options)
  const dure = await cluster.open()
  const stock = dure.keyspace<number>('stock')
  await stock.put('apples', 10)
  console.log(`\n${cluster.nodes.length} nodes, seed ${cluster.seed}`)
  if (cluster.nodes.length > 1) {
    const leader = await cluster.leader()
    await cluster.kill(leader)
    await stock.put('apples', 9)
    await cluster.start(leader)
    const others = cluster.nodes.filter((node) => node !== leader)
    await cluster.partition([[leader], others])
    const next = await cluster.leader({ among: others, timeoutMs: 20_000 })
    console.log('another one leads:', next !== leader)
    const left = await cluster.open({ node: leader })
    const alone = left.keyspace<number>('stock').get('apples', { timeoutMs: 1_000 })
    console.log(
      'the one that is alone:',
      await alone.then(
        ({ value }) => value,
        ({ outcome }) => outcome,
      ),
    )
    await cluster.heal()
    await cluster.pause(next)
    await cluster.sleep(100)
    await cluster.resume(next)
  }
  const apples = await cluster.run(async () => (await stock.get('apples')).value)
  console.log('apples:', apples, 'a report:', cluster.report().length > 0)
  await cluster.close()
}

const reports: (() => void)[] = []
await sellThroughFaults({
  simulated: true,
  seed: 7,
  nodes: 3,
  onTestFailed: (report) => reports.push(report),
})
await sellThroughFaults({ nodes: 1 })
console.log('could be printed when a test fails:', reports.length)

/** The shop's own service: a price for each thing, in memory. Its machines can be disturbed. */
class Prices implements ClusterUnderTest {
  readonly nodes = ['north', 'south']
  readonly abilities: ReadonlySet<FaultKind> = new Set<FaultKind>(['kill', 'pause', 'partition', 'packet'])
  readonly disturbances = new Set(['delayMs'] as const)
  readonly faults = new Set<string>()
  readonly #prices = new Map<string, number>()
  readonly #down = new Set<string>()
  readonly #paused = new Set<string>()
  #delayMs = 0

  async leader(): Promise<string> {
    return 'north'
  }

  async kill(node: string): Promise<void> {
    this.faults.add('kill')
    this.#down.add(node)
  }

  async start(node: string): Promise<void> {
    this.#down.delete(node)
  }

  async pause(node: string): Promise<void> {
    this.faults.add('pause')
    this.#paused.add(node)
  }

  async resume(node: string): Promise<void> {
    this.#paused.delete(node)
  }

  async cut(cuts: readonly Cut[]): Promise<void> {
    for (const { from, to } of cuts) if (from !== to) this.faults.add('partition')
  }

  async disturb(disturbance: LinkDisturbance | undefined): Promise<void> {
    this.#delayMs = Math.min(disturbance?.delayMs ?? 0, 5)
  }

  /** Undefined when nobody is there to answer. */
  async ask(thing: string, price?: number): Promise<number | null | undefined> {
    const machine = this.nodes.find((node) => !this.#down.has(node) && !this.#paused.has(node))
    if (machine === undefined) return undefined
    if (this.#delayMs > 0) await sleep(this.#delayMs)
    if (price !== undefined) this.#prices.set(thing, price)
    return this.#prices.get(thing) ?? null
  }
}

const prices = new Prices()
let isClosed = 0
const open = (): WorkloadClient => ({
  async invoke({ f, key, value }: Request, { timeoutMs }: InvokeOptions): Promise<Answer> {
    if (timeoutMs <= 0) return { type: 'info', error: 'no time' }
    const answer = await prices.ask(String(key), f === 'write' ? Number(value) : undefined)
    return answer === undefined ? { type: 'fail', error: 'closed today' } : { type: 'ok', value: answer }
  },
  async close() {
    isClosed++
  },
})

let price = 0
const write = (key: number): Request => ({ f: 'write', key, value: ++price })
const read = (key: number): Request => ({ f: 'read', key, value: null })
const reads = (): Generator => repeat(({ random }) => read(random.integer(0, 3)))
const writes = (): Generator => repeat(({ random }) => write(random.integer(0, 3)))

/** Written by hand: a few reads, none while a call of the same worker may be under way. */
let looks = 0
const look: Generator = {
  next({ last, worker, workers, open, nowMs }: Asking): Draw {
    const end: CallEnd | undefined = last
    if (end === 'info' && open >= workers) return { kind: 'wait', forMs: 1 }
    return nowMs < 0 || ++looks > 8 ? { kind: 'done' } : { kind: 'call', request: read(worker % 4) }
  },
}

const load: Generator = phases([
  until(
    () => price >= 3,
    () => write(0),
  ),
  sequence([write(1), write(2), read(3)]),
  limit(20, flipFlop(reads(), writes())),
  look,
  timeLimit(500, stagger(4, mix([[3, reads()], writes()]))),
  timeLimit(
    300,
    perKey(2, (key) => limit(10, mix([repeat(() => read(key)), repeat(() => write(key))]))),
  ),
])
const store = mkdtempSync(join(tmpdir(), 'dure-shop-'))
const faults: ServiceFaults = { cluster: prices, kinds: ['kill', 'pause', 'partition'], intervalMs: 100 }
let isPrepared = false
const service: ServiceTest = {
  name: 'prices',
  load,
  finalReads: retried(eachWorker((worker) => sequence([read(worker)]))),
  prepare: async () => {
    isPrepared = true
  },
  open: ({ worker, process }) => {
    if (worker > process) throw new Error('processes are counted on from workers')
    return open()
  },
  check: (history) => checkLinearizable(history, models.register({ initial: null })),
  atLeast: { read: 1, write: 1 },
  workers: 4,
  ratePerSecond: 400,
  timeLimitMs: 1_200,
  timeoutMs: 1_000,
  seed: 3,
  faults,
  store,
  signal: AbortSignal.timeout(120_000),
}
const run: ServiceRun = await testService(service)
const { verdict, summary, text, directory, history, result } = run
console.log('\nprices are', verdict, text.startsWith('valid') ? '' : text)
console.log('recorded:', history.events.length > 6, existsSync(join(directory, 'history.jsonl')))
console.log(
  'told:',
  summary.length > 0,
  result.anomalies.length,
  isPrepared,
  isClosed > 0,
  prices.faults.size > 0,
)

/** A program of its own: says on which port it listens in a file. */
const portFile = join(store, 'port')
const program = `
  const { createServer } = require('node:http')
  const server = createServer((_, response) => response.end(process.env.GREETING))
  server.listen(0, '127.0.0.1', () => require('node:fs').writeFileSync(${JSON.stringify(portFile)}, String(server.address().port)))
`
const greet = async (): Promise<string> =>
  (
    await fetch(`http://127.0.0.1:${readFileSync(portFile, 'utf8')}`, { signal: AbortSignal.timeout(30_000) })
  ).text()
const greeter: ChildCommand = {
  name: 'greeter',
  command: [process.execPath, '-e', program],
  env: { GREETING: 'come in' },
  ready: greet,
}
{
  await using children: ChildProcesses = await childProcesses([greeter])
  console.log(children.nodes.join(), [...children.abilities].join(), await greet())
  await children.kill('greeter')
  console.log('killed:', await greet().catch(() => 'no answer'))
  await children.start('greeter')
  console.log('started:', await greet())
}
rmSync(store, { recursive: true })
