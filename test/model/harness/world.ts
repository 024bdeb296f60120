import { Dure } from '../../../src/app/dure.ts'
import type { Around } from '../../../src/blocks/core/around.ts'
import type { BlockRuntime } from '../../../src/blocks/core/block-context.ts'
import type { Connection, Environment } from '../../support/virtual-environment.ts'
import { withRarePolls } from './rare-polls.ts'

const REAL_DURATION_MS_MAX = 1_300
/** Ends an outage of the service early. Without a backoff, work would fail thousands of times. */
const OUTAGE_FAILURES_MAX = 60

/** The code that a worker runs. Each application decides how `changed` and `faulty` differ from `original`. */
export type Release = 'original' | 'changed' | 'faulty'

export interface Process {
  readonly name: string
  readonly release: Release
  readonly dure: Dure
  readonly connection: Connection
  state: 'starting' | 'up' | 'closing' | 'gone'
  requestsUntilCrash: number
  isCutOff?: boolean
  isPaused?: boolean
  /** Whether its `close` has resolved. */
  hasClosed?: boolean
  /** Called when the process has exited or crashed. */
  readonly onExit: Set<() => void>
}

/** What a handler is told about its job, event or step. */
export interface Told {
  readonly id?: string
  readonly key?: string | undefined
  readonly name?: string | undefined
  readonly attempt?: number
  readonly isLastAttempt?: boolean
}

/** One call of a handler. */
export interface Call {
  readonly name: string
  readonly process: Process
  readonly told: Told
  /** The line of the trace at which it started. */
  readonly start: number
  readonly startMs: number
  outcome?: 'returns' | 'throws' | 'is killed'
  /** What has not happened is at infinity. */
  endMs: number
  abortMs: number
  /** The `code` of the error with which it was aborted. */
  abortCode?: string
}

/** The processes of one scenario, and the faults that have happened to them. */
export class World {
  readonly environment: Environment
  readonly workers: Process[] = []
  /** They never crash, so the outcome of each operation is known. */
  readonly producers: Dure[] = []
  /** A client whose clock is always right. */
  observer!: Dure
  /** `by` names the handler that crashed its process. An outage counts too, from its line until `atMs`, because it ends leases. */
  readonly crashes: { readonly atMs: number; readonly line: number; readonly by: string | undefined }[] = []
  /** The periods in which the store was unreachable for one worker, or for all if `isGeneral`. */
  readonly outages: {
    readonly line: number
    readonly fromMs: number
    readonly toMs: number
    readonly isGeneral: boolean
  }[] = []
  /** From the exit of each worker to the start of its replacement. */
  readonly downtimes: { readonly name: string; readonly fromMs: number; toMs: number }[] = []
  readonly releases = new Set<Release>()
  readonly trace: string[] = []
  /** When each operation began, and then the final phase. */
  readonly operations: { readonly line: number; readonly atMs: number }[] = []
  readonly calls: Call[] = []
  /** Every call of `result()`. */
  readonly replies: { readonly name: string; readonly reply: object }[] = []
  around: Around | undefined
  hasRarePolls = false
  /** The handlers that ran outside `around`. */
  readonly unwrapped: string[] = []
  /** The network, for an application that sends requests. `runtime` is that of the sender. */
  fetch?: (runtime: BlockRuntime, url: string, init: RequestInit, timeoutMs: number) => Promise<Response>
  readonly #offsetsMs = new Map<string, number>()
  readonly #allOffsetsMs = [0]
  readonly #startMs = Date.now()
  #serviceOutage = { untilMs: 0, failuresLeft: 0 }

  constructor(environment: Environment) {
    this.environment = environment
  }

  /** The largest difference between two clocks so far. */
  get skewMs(): number {
    return Math.max(...this.#allOffsetsMs) - Math.min(...this.#allOffsetsMs)
  }

  /** The release that all workers get in the end: a change is rolled out, and a faulty release is rolled back. */
  get finalRelease(): Release {
    return this.releases.has('changed') ? 'changed' : 'original'
  }

  /** Adds a line to the trace. Returns its number, which also orders the events of one millisecond. */
  log(line: string): number {
    return this.trace.push(`${this.timeOf(Date.now()).padStart(12)}  ${line}`)
  }

  logOperation(description: string): void {
    this.operations.push({ line: this.log(`> ${description}`), atMs: Date.now() })
  }

  /** Formats a time as seconds since the start. */
  timeOf(atMs: number): string {
    return ((atMs - this.#startMs) / 1_000).toFixed(3)
  }

  /** Limits a drawn duration to what a test on real time can wait for. */
  shortened(durationMs: number): number {
    return this.environment.isVirtual ? durationMs : Math.min(durationMs, REAL_DURATION_MS_MAX)
  }

  skew(name: string, offsetMs: number): void {
    this.#offsetsMs.set(name, offsetMs)
    this.#allOffsetsMs.push(offsetMs)
  }

  /** Makes `callService` fail for this long from now on. */
  failService(durationMs: number): void {
    this.#serviceOutage = {
      untilMs: Date.now() + this.shortened(durationMs),
      failuresLeft: OUTAGE_FAILURES_MAX,
    }
  }

  /** Stands for a call to the service on which all handlers depend. */
  callService(): void {
    const outage = this.#serviceOutage
    if (Date.now() < outage.untilMs && outage.failuresLeft-- > 0) throw new Error('the service is down')
  }

  async spawn(name: string, release: Release = 'original'): Promise<Process> {
    const connection = await this.environment.connect(name, () => {
      if (process.state === 'up' && --process.requestsUntilCrash === 0) this.crash(process)
    })
    const { store, runtime } = connection
    const clock = {
      wallMs: () => runtime.clock.wallMs() + (this.#offsetsMs.get(name) ?? 0),
      monotonicMs: () => runtime.clock.monotonicMs(),
    }
    const log = (_fields: unknown, message: string): void => void this.log(`${name} logs: ${message}`)
    const fetch: BlockRuntime['fetch'] = (...request) => this.fetch!(runtime, ...request)
    const dure = new Dure(
      store,
      { ...(this.hasRarePolls ? withRarePolls(runtime) : runtime), clock, fetch },
      { logger: { warn: log, error: log }, around: this.around },
    )
    const process: Process = {
      name,
      release,
      dure,
      connection,
      state: 'starting',
      requestsUntilCrash: Number.POSITIVE_INFINITY,
      onExit: new Set(),
    }
    for (const downtime of this.downtimes)
      if (downtime.name === name) downtime.toMs = Math.min(downtime.toMs, Date.now())
    this.releases.add(release)
    return process
  }

  crash(process: Process, by?: string): void {
    if (process.state === 'gone') return
    const line = this.log(`${process.name} crashes`)
    this.crashes.push({ atMs: Date.now(), line, by })
    this.exit(process)
  }

  /**
   * Makes the store unreachable for these workers, where the environment can. The result reconnects one of them, or by default
   * all. The last must be reconnected after `durationMs`.
   */
  cutOff(
    workers: readonly Process[],
    durationMs: number,
    keepAliveAgesMs: readonly number[] = [],
  ): (only?: Process) => void {
    const affected = workers.filter(({ state, connection }) => state !== 'gone' && connection.disconnect)
    if (affected.length === 0) return () => {}
    const line = this.log(`the store is unreachable for ${affected.map(({ name }) => name).join(', ')}`)
    const [fromMs, toMs] = [Date.now(), Date.now() + durationMs]
    this.outages.push({ line, fromMs, toMs, isGeneral: affected.length === this.workers.length })
    this.crashes.push({ atMs: toMs, line, by: undefined })
    const reconnects = new Map(
      affected.map((each, at) => [each, each.connection.disconnect!(keepAliveAgesMs[at])]),
    )
    for (const process of affected) process.isCutOff = true
    return (only) => {
      this.log(`the store is reachable again${only ? ` for ${only.name}` : ''}`)
      for (const process of only ? [only] : affected) {
        process.isCutOff = false
        reconnects.get(process)?.()
      }
    }
  }

  /** Pauses a worker, where the environment can. To the other workers, that is an outage of this one. */
  pause(process: Process, durationMs: number): void {
    const { connection } = process
    if (process.isPaused || connection.pause === undefined) return
    const line = this.log(`${process.name} is paused for ${durationMs} ms`)
    const [fromMs, toMs] = [Date.now(), Date.now() + durationMs]
    this.outages.push({ line, fromMs, toMs, isGeneral: this.workers.length === 1 })
    process.isPaused = true
    connection.pause(durationMs)
    // `TestProcess` renews its leases a millisecond after it has resumed.
    connection.runtime.timer(durationMs + 2, () => (process.isPaused = false))
  }

  stall({ name, state, connection }: Process, durationMs: number, isLost: boolean): void {
    const end = state === 'gone' ? undefined : connection.stall?.()
    if (end === undefined) return
    // The timers of a process end with it, and its store must still be able to close.
    setTimeout(() => {
      this.log(`the stall of ${name} ends`)
      end(isLost)
    }, durationMs)
  }

  exit(process: Process): void {
    if (process.state === 'gone') return
    process.state = 'gone'
    this.downtimes.push({ name: process.name, fromMs: Date.now(), toMs: Infinity })
    for (const listener of process.onExit) listener()
    process.connection.kill()
  }
}
