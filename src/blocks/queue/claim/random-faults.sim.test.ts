import { describe, expect, test } from 'vitest'
import { isLong } from '../../../../test/support/size.ts'
import { Dure } from '../../../app/dure.ts'
import { text, utf8 } from '../../../foundation/bytes.ts'
import { DureError } from '../../../foundation/errors.ts'
import type { JobHints } from '../../../ports/key-value/job-hints.ts'
import type { KeyValueStore } from '../../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import { hintsFromWatch } from '../../../ports/key-value/watch-hints.ts'
import { inVirtualTime, type Processes } from '../../core/testing/in-virtual-time.ts'
import { SimulatedHints } from '../../core/testing/simulated-hints.ts'
import type { Job, WorkOptions } from '../job-handler.ts'
import type { PerKey } from '../keys/key-limits.ts'

/** `DURE_QUEUE_SEEDS=100-199` runs other seeds. */
const [FIRST_SEED = 1, LAST_SEED = FIRST_SEED] = (process.env.DURE_QUEUE_SEEDS ?? (isLong ? '1-12' : '1-4'))
  .split('-')
  .map(Number)
const JOBS_PER_PRODUCER = 20
const TIMEOUT_MS = 1_000
/**
 * The longest time without progress that the test allows. It is below the poll interval of an empty queue, so that
 * polling cannot hide a lost wake-up.
 */
const STALL_MS_MAX = 45_000
/**
 * An upper bound on store requests, to detect busy loops. It scales with the number of priorities, because scanning and
 * claiming need one request for each priority on this store.
 */
const REQUESTS_PER_JOB_AND_PRIORITY_MAX = 150

interface Data {
  readonly id: number
  /** The previous job of the same key and priority, if neither has a delay. */
  readonly after?: number | undefined
}

type WakeUp = 'a watch' | 'hints' | 'hints from a watch'

const pick = <Value>({ runtime }: Processes, values: readonly Value[]): Value =>
  values[runtime.random.integer(0, values.length - 1)]!

/** Processes whose clocks differ, and whose requests are delayed or lost. */
class Network {
  lossRate: number
  requests = 0
  writes = 0
  readonly latencyMs: number
  readonly skewMs: number
  readonly hints: SimulatedHints | undefined
  readonly #wakeUp: WakeUp
  readonly #hasClaim: boolean
  readonly #processes: Processes

  constructor(processes: Processes, wakeUp: WakeUp) {
    this.#wakeUp = wakeUp
    this.#processes = processes
    this.lossRate = pick(processes, [0, 0.02, 0.08])
    this.latencyMs = pick(processes, [1, 10, 50])
    this.skewMs = pick(processes, [0, 0, 100, 3_000])
    this.#hasClaim = pick(processes, [true, false])
    if (wakeUp !== 'hints') return
    this.hints = new SimulatedHints(processes, this.latencyMs)
    this.hints.lossRate = pick(processes, [0, 0, 0.3])
  }

  start({ losesRequests }: { readonly losesRequests: boolean }) {
    const { runtime } = this.#processes
    const { store, kill } = this.#processes.start()
    const aheadMs = runtime.random.integer(0, this.skewMs)
    const clock = { ...runtime.clock, wallMs: () => runtime.clock.wallMs() + aheadMs }
    const send = <Value>(isWrite: boolean, request: () => Promise<Value>) =>
      this.#send(isWrite, losesRequests, request)
    let isAlive = true
    const remote: KeyValueStore & JobHints = {
      ...this.hints?.connect(store, () => isAlive),
      ...(this.#wakeUp === 'hints from a watch' && {
        subscribeToHints: (range, listener) => hintsFromWatch(remote, runtime, range, listener),
      }),
      guarantees: store.guarantees,
      get: (...args) => send(false, () => store.get(...args)),
      put: (...args) => send(true, () => store.put(...args)),
      delete: (...args) => send(true, () => store.delete(...args)),
      commit: (...args) => send(true, () => store.commit(...args)),
      ...(this.#hasClaim && { claim: (...args) => send(true, () => store.claim(...args)) }),
      async *range(...args) {
        yield* await send(false, () => Array.fromAsync(store.range(...args)))
      },
      cursor: (...args) => send(false, () => store.cursor(...args)),
      lease: (...args) => store.lease(...args),
      watch: (...args) => store.watch(...args),
      close: () => store.close(),
      [Symbol.asyncDispose]: () => store.close(),
    }
    return {
      dure: new Dure(remote, { ...runtime, clock }),
      kill() {
        isAlive = false
        kill()
      },
    }
  }

  async #send<Value>(isWrite: boolean, mayBeLost: boolean, request: () => Promise<Value>): Promise<Value> {
    const { runtime, sleep } = this.#processes
    const { random } = runtime
    this.requests++
    if (isWrite) this.writes++
    if (mayBeLost && random.next() < (isWrite ? this.lossRate : this.lossRate / 20)) {
      // Apply most of the timed-out requests anyway, some of them after the timeout. Their errors are dropped, because
      // the caller gets the timeout instead.
      if (random.next() < 0.7)
        void sleep(random.next() * 2 * TIMEOUT_MS)
          .then(request)
          .catch(() => undefined)
      await sleep(TIMEOUT_MS)
      throw new DureError('timeout', 'no response', { outcome: isWrite ? 'unknown' : 'failed' })
    }
    await sleep(random.next() * this.latencyMs)
    return request().finally(() => sleep(random.next() * this.latencyMs))
  }
}

/**
 * Checks the queue's guarantees whenever a job attempt starts. An attempt counts as running while its claim is valid.
 */
class Observer {
  readonly violations: string[] = []
  readonly done = new Set<number>()
  readonly startsByKey = new Map<string, number[]>()
  readonly #running = new Map<Job<Data>, () => boolean>()
  readonly #succeededBy = new Set<number>()
  readonly #concurrency: number | undefined

  constructor({ concurrency }: PerKey) {
    this.#concurrency = concurrency
  }

  started(job: Job<Data>, atMs: number, isValid: () => boolean): void {
    const { key, data } = job
    const others = [...this.#running].filter(([, isValid]) => isValid()).map(([other]) => other)
    this.#running.set(job, isValid)
    if (others.some(({ id }) => id === job.id)) this.violations.push(`job ${data.id} is claimed twice`)
    if (key === undefined) return
    this.startsByKey.set(key, [...(this.startsByKey.get(key) ?? []), atMs])
    if (others.filter((other) => other.key === key).length >= (this.#concurrency ?? Number.POSITIVE_INFINITY))
      this.violations.push(`job ${data.id} exceeds the limit of ${key}`)
    if (this.#concurrency !== 1) return
    if (this.#succeededBy.has(data.id)) this.violations.push(`job ${data.id} runs after its successor`)
    if (data.after === undefined) return
    this.#succeededBy.add(data.after)
    if (!this.done.has(data.after)) this.violations.push(`job ${data.id} overtakes job ${data.after}`)
  }

  ended(job: Job<Data>): void {
    this.#running.delete(job)
  }
}

/** The choices of a scenario that can be fixed instead of drawn. */
interface Fixed {
  readonly perKey?: PerKey
  readonly priorities?: readonly number[]
  readonly keys?: readonly (string | undefined)[]
  readonly workOptions?: Pick<WorkOptions, 'concurrency' | 'perSecond'>
}

/** Few ordered keys and spare slots, so that most jobs are handed their key by their predecessor. */
const BUSY_KEYS: Fixed = {
  perKey: { concurrency: 1 },
  priorities: [0],
  keys: ['a', 'a', 'b', 'b', 'c', undefined],
  workOptions: { concurrency: 5, perSecond: undefined },
}

/** Many keys and spare slots, so that most jobs start as the only job of their key. */
const QUIET_KEYS: Fixed = {
  ...BUSY_KEYS,
  keys: [...'abcdefghijklmnopqrstuvwxyz'],
  workOptions: { concurrency: 30, perSecond: undefined },
}

async function runScenario(processes: Processes, wakeUp: WakeUp, fixed: Fixed = {}): Promise<void> {
  const { runtime, sleep } = processes
  const { random, clock } = runtime
  const network = new Network(processes, wakeUp)
  const isLossless = network.lossRate === 0
  const perKey = fixed.perKey ?? {
    concurrency: pick(processes, [undefined, 1, 1, 3]),
    perSecond: pick(processes, [undefined, undefined, 2, 50]),
  }
  const priorities =
    fixed.priorities ?? pick(processes, [[0], [0], [-1, 0, 1], Array.from({ length: 19 }, (_, at) => at - 9)])
  const keys =
    fixed.keys ??
    pick(processes, [[undefined, undefined, 'a'], ['a', 'a', 'b', undefined], [...'abcdefghijkl']])
  const observer = new Observer(perKey)
  const outageFromMs = clock.monotonicMs() + pick(processes, [2_000, Number.POSITIVE_INFINITY])

  const startWorker = async () => {
    const { dure, kill } = network.start({ losesRequests: true })
    let isKilled = false
    const handler = async (job: Job<Data>): Promise<void> => {
      const isValid = () => !isKilled && !job.signal.aborted
      if (!isValid()) throw new Error('the claim is lost')
      observer.started(job, clock.monotonicMs(), isValid)
      await sleep(random.next() * pick(processes, [0, 20, 500]))
      observer.ended(job)
      const sinceMs = clock.monotonicMs() - outageFromMs
      if ((sinceMs > 0 && sinceMs < 8_000) || (job.attempt < 3 && random.next() < 0.1)) throw new Error('502')
      observer.done.add(job.data.id)
      if (random.next() < 0.2) await dure.transact((tx) => tx.confirm(job))
    }
    const options = {
      concurrency: pick(processes, [1, 3, 30]),
      perSecond: pick(processes, [undefined, undefined, undefined, 40]),
      attempts: 1_000,
      ...fixed.workOptions,
    }
    for (;;) {
      // Retry until the worker starts, because the simulated network can also make `work` itself fail.
      const worker = await dure
        .queue<Data>('jobs', { key: () => undefined, perKey })
        .work(handler, options)
        .catch(() => undefined)
      if (worker === undefined) continue
      return {
        close: () => void worker[Symbol.asyncDispose](),
        kill() {
          isKilled = true
          kill()
        },
      }
    }
  }

  let added = 0
  const produce = async (producer: number): Promise<void> => {
    const queue = network.start({ losesRequests: false }).dure.queue<Data>('jobs')
    const latest = new Map<string, number>()
    for (let count = 0; count < JOBS_PER_PRODUCER; count++) {
      const [id, key, priority] = [added++, pick(processes, keys), pick(processes, priorities)]
      const delayMs = pick(processes, [0, 0, 0, random.integer(1, 5_000)])
      const after = delayMs === 0 ? latest.get(`${key} ${priority}`) : undefined
      if (delayMs === 0) latest.set(`${key} ${priority}`, id)
      await queue.add({ id, after }, { priority, delayMs, ...(key && { key }) })
      await sleep(random.next() * 200 * producer)
    }
  }

  const workers = await Promise.all(Array.from({ length: pick(processes, [1, 3, 8]) }, startWorker))
  const { dure, store } = processes.start()
  const queue = dure.queue('jobs')
  const disturb = async (): Promise<void> => {
    for (let count = pick(processes, [0, 3, 8]); count > 0; count--) {
      await sleep(random.next() * 1_500)
      const fault = pick(processes, ['kill', 'close', 'pause'] as const)
      if (fault === 'pause') {
        network.hints?.endAll()
        await queue.pause()
        await sleep(random.next() * 1_000)
        await queue.resume()
      } else {
        workers.shift()![fault]()
        workers.push(await startWorker())
      }
    }
  }
  await Promise.all([disturb(), produce(0), produce(1), produce(2)])

  const leftRows = async (): Promise<string[]> =>
    (await Array.fromAsync(store.range(prefixRange(utf8('+queue\0')))))
      .map(({ key }) => text(key).split('\0').slice(2).join(' '))
      .filter((key) => !/^(end|used|limits|gate|consumer|blocked missed)/.test(key))
  let progress = { count: 0, atMs: clock.monotonicMs() }
  while (clock.monotonicMs() - progress.atMs < STALL_MS_MAX && (await leftRows()).length > 0) {
    await sleep(1_000)
    if (observer.done.size > progress.count)
      progress = { count: observer.done.size, atMs: clock.monotonicMs() }
  }
  expect(observer.violations).toEqual([])
  expect(await leftRows()).toEqual([])
  expect(observer.done.size).toBe(added)
  expect(network.requests / added / priorities.length).toBeLessThan(REQUESTS_PER_JOB_AND_PRIORITY_MAX)

  // Check the rate limit only on a lossless network. A lost response delays jobs that the limiter has already admitted,
  // so their starts can bunch up.
  const { perSecond } = perKey
  for (const starts of isLossless && perSecond !== undefined ? observer.startsByKey.values() : []) {
    const slackMs = network.skewMs + 2 * network.latencyMs + 101
    const earlyMs = starts.map((atMs, at) => atMs - (at * 1_000) / perSecond!)
    for (const [at, ms] of earlyMs.entries())
      expect(Math.max(...earlyMs.slice(0, at)) - ms).toBeLessThan(slackMs)
  }

  network.lossRate = 0
  // A worker keeps its subscription to hints for 30 seconds after its last job.
  await sleep(wakeUp === 'a watch' ? 15_000 : 45_000)
  const { requests, writes } = network
  await sleep(60_000)
  expect(network.writes).toBe(writes)
  expect(network.requests - requests).toBeLessThan(10 * workers.length)
}

const SEEDS = Array.from({ length: LAST_SEED - FIRST_SEED + 1 }, (_, at) => FIRST_SEED + at)

describe.for<WakeUp>(['a watch', 'hints', 'hints from a watch'])('workers that are woken by %s', (wakeUp) => {
  test.for(SEEDS)(
    'under random faults, limits and order hold, all jobs end, and no row is left (seed %i)',
    (seed) => inVirtualTime((processes) => runScenario(processes, wakeUp), undefined, seed),
  )

  test.for(SEEDS.filter((seed) => seed % 4 === 1))(
    'the same holds while busy keys are handed over (seed %i)',
    (seed) => inVirtualTime((processes) => runScenario(processes, wakeUp, BUSY_KEYS), undefined, seed),
  )

  test.for(SEEDS.filter((seed) => seed % 4 === 2))(
    'the same holds for keys that are mostly idle (seed %i)',
    (seed) => inVirtualTime((processes) => runScenario(processes, wakeUp, QUIET_KEYS), undefined, seed),
  )
})
