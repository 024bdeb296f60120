import { type ChildProcess, fork } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import type { Contender } from '../contenders/contender.ts'
import type { CoordinatorTarget } from '../contenders/coordinator.ts'
import type { EventTarget } from '../contenders/event-peer.ts'
import type { JobTarget, Tuning } from '../contenders/job-queues.ts'
import type { Histogram } from '../measurement/histogram.ts'
import type { JobProgress } from './counting-worker.ts'
import type {
  Answer,
  ArrivalLoad,
  CoordinationLoad,
  EventLoad,
  FanOutLoad,
  KeepAliveLoad,
  Load,
  LoadResult,
  Order,
  RateResult,
} from './load.ts'

const PROGRAM = fileURLToPath(new URL('./generator-process.ts', import.meta.url))
/** The grace period beyond a load's own duration. After it, the generator is considered hung and is killed. */
const GRACE_MS = 60_000

/** The system under load. */
interface Loaded {
  readonly name: string
  /** The process ids of its running servers. */
  readonly pids: readonly number[]
}

/**
 * A process that puts load on one contender.
 *
 * ```ts
 * await using generator = await LoadGenerator.start(contender)
 * const result = await generator.run(load)
 * ```
 */
export class LoadGenerator implements AsyncDisposable {
  readonly #contender: Loaded
  readonly #child: ChildProcess
  readonly #killOnExit = () => this.#child.kill('SIGKILL')

  private constructor(contender: Loaded) {
    this.#contender = contender
    this.#child = fork(PROGRAM, { stdio: ['ignore', 'inherit', 'inherit', 'ipc'] })
    process.prependOnceListener('exit', this.#killOnExit)
  }

  static async start(contender: Contender): Promise<LoadGenerator> {
    const generator = new LoadGenerator(contender)
    await generator.#order({ kind: 'connect', target: contender.target }, GRACE_MS)
    return generator
  }

  /** Starts a generator for `run` only, on one keyspace of a Dure cluster. */
  static async startOnKeyspace(cluster: Contender, keyspace: string): Promise<LoadGenerator> {
    const generator = new LoadGenerator(cluster)
    await generator.#order(
      { kind: 'connect-keyspace', addresses: cluster.target.addresses, keyspace },
      GRACE_MS,
    )
    return generator
  }

  /** Starts a generator for `coordinate` only, with the given number of clients. */
  static async startCoordinating(
    loaded: Loaded,
    target: CoordinatorTarget,
    clients: number,
  ): Promise<LoadGenerator> {
    const generator = new LoadGenerator(loaded)
    await generator.connectCoordinators(target, clients)
    return generator
  }

  /** Starts a generator for `publish` only. */
  static async startEvents(loaded: Loaded, target: EventTarget): Promise<LoadGenerator> {
    const generator = new LoadGenerator(loaded)
    await generator.#order({ kind: 'connect-events', target }, GRACE_MS)
    return generator
  }

  /** A worker process, for `startWorker`, `jobProgress` and `stopWorker`, or a producer for `addArrivals`. */
  static async startJobs(target: JobTarget): Promise<LoadGenerator> {
    const generator = new LoadGenerator({ name: target.library, pids: [] })
    await generator.#order({ kind: 'connect-jobs', target }, GRACE_MS)
    return generator
  }

  get pid(): number {
    return this.#child.pid!
  }

  /** The latencies of the measured calls are also added to `latencies`. */
  async run(load: Load, latencies?: Histogram): Promise<LoadResult> {
    const order: Order = { kind: 'run', load, serverPids: this.#contender.pids }
    const answer = await this.#order(order, load.warmUpMs + load.measureMs + GRACE_MS)
    if (answer.kind !== 'finished') throw new Error(`a load was answered with ${answer.kind}`)
    latencies?.merge(answer.latencies)
    return answer.result
  }

  /** Starts the watchers for `fanOut`. */
  async watch(watchers: number): Promise<void> {
    await this.#order({ kind: 'watch', watchers }, GRACE_MS)
  }

  fanOut(load: FanOutLoad): Promise<RateResult> {
    return this.#measure({ kind: 'fan-out', load, serverPids: this.#contender.pids })
  }

  /** Grants the leases for `keepAlive`. */
  async grantLeases(leases: number): Promise<void> {
    await this.#order({ kind: 'grant-leases', leases }, GRACE_MS)
  }

  keepAlive(load: KeepAliveLoad): Promise<RateResult> {
    return this.#measure({ kind: 'keep-alive', load, serverPids: this.#contender.pids })
  }

  /** Closes the clients of `coordinate`, and opens the given number of new ones. */
  async connectCoordinators(target: CoordinatorTarget, clients: number): Promise<void> {
    await this.#order({ kind: 'connect-coordinators', target, clients }, GRACE_MS)
  }

  coordinate(load: CoordinationLoad): Promise<RateResult> {
    return this.#measure({ kind: 'coordinate', load, serverPids: this.#contender.pids })
  }

  publish(load: EventLoad): Promise<RateResult> {
    return this.#measure({ kind: 'publish', load, serverPids: this.#contender.pids })
  }

  async addArrivals(load: ArrivalLoad): Promise<void> {
    await this.#order({ kind: 'add-arrivals', load }, load.durationMs + GRACE_MS)
  }

  async startWorker(queues: readonly string[], tuning: Tuning): Promise<void> {
    await this.#order({ kind: 'start-worker', queues, tuning }, GRACE_MS)
  }

  async jobProgress(): Promise<JobProgress> {
    const answer = await this.#order({ kind: 'job-progress' }, GRACE_MS)
    if (answer.kind !== 'job-progress') throw new Error(`asked for job progress, got ${answer.kind}`)
    return answer.progress
  }

  /** Resolves once the completions of the worker's jobs are stored. */
  async stopWorker(): Promise<void> {
    await this.#order({ kind: 'stop-worker' }, GRACE_MS)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    process.off('exit', this.#killOnExit)
    if (this.#child.exitCode !== null || this.#child.signalCode !== null) return
    const exited = new Promise((resolve) => this.#child.once('exit', resolve))
    this.#child.kill('SIGKILL')
    await exited
  }

  async #measure(
    order: Extract<Order, { kind: 'fan-out' | 'keep-alive' | 'coordinate' | 'publish' }>,
  ): Promise<RateResult> {
    const answer = await this.#order(order, order.load.warmUpMs + order.load.measureMs + GRACE_MS)
    if (answer.kind !== 'measured') throw new Error(`a load was answered with ${answer.kind}`)
    return answer.result
  }

  #order(order: Order, timeoutMs: number): Promise<Answer> {
    return new Promise((resolve, reject) => {
      const settle = (finish: () => void) => {
        clearTimeout(timer)
        this.#child.off('message', onMessage)
        this.#child.off('exit', onExit)
        finish()
      }
      const onMessage = (answer: Answer) =>
        settle(() =>
          answer.kind === 'failed'
            ? reject(new Error(`the load generator of ${this.#contender.name} failed: ${answer.message}`))
            : resolve(answer),
        )
      const onExit = (code: number | null, signal: string | null) =>
        settle(() =>
          reject(new Error(`the load generator of ${this.#contender.name} exited: ${signal ?? code}`)),
        )
      const timer = setTimeout(() => {
        settle(() =>
          reject(
            new Error(`the load generator of ${this.#contender.name} did not respond within ${timeoutMs} ms`),
          ),
        )
        this.#child.kill('SIGKILL')
      }, timeoutMs)
      this.#child.on('message', onMessage)
      this.#child.on('exit', onExit)
      this.#child.send(order)
    })
  }
}
