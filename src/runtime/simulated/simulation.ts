import { assert } from '../../foundation/assert.ts'
import { utf8 } from '../../foundation/bytes.ts'
import { checkOptions } from '../../foundation/check-names.ts'
import { checksum } from '../../foundation/checksum.ts'
import { NODE_ID_MAX } from '../../foundation/ids.ts'
import { eachAfterMicrotasks } from '../node/each-after-microtasks.ts'
import { SeededRandom } from '../seeded-random.ts'
import { EventQueue, SimulationEvent } from './event-queue.ts'
import { type FaultPlan, noFaults } from './faults.ts'
import type { Incarnation } from './incarnation.ts'
import { Nemesis, type NemesisOptions } from './nemesis.ts'
import { SimulatedNetwork } from './simulated-network.ts'
import { type ProcessOptions, SimulatedProcess } from './simulated-process.ts'
import { ProcessEnded } from './simulated-runtime.ts'
import { SimulationError } from './simulation-error.ts'
import { drawSpaceTimeDiagram } from './space-time-diagram.ts'
import { type EventKind, Trace } from './trace.ts'

/**
 * Subtracted from the sequence number of a simulated `nextTick` event, so that it runs before all other events that are
 * due at the same time.
 */
const TICK_PRIORITY = 2 ** 30

export interface SimulationOptions {
  /** Determines every random choice of the simulation. */
  readonly seed: number
  /** No faults by default. */
  readonly faults?: FaultPlan
  /** How many of the last events a failure's diagram shows (default 40). */
  readonly pictureEvents?: number
  /** Describes a network message in a few words. Called only when the event diagram of a failure is drawn. */
  readonly describeMessage?: (message: Uint8Array) => string
  /** How to replay a failure, for example a command. */
  readonly replay?: string
}

/**
 * A single-threaded simulation of processes, their network and their disks, on virtual time. The seed determines
 * everything that happens.
 *
 * ```ts
 * const world = new Simulation({ seed: 1 })
 * const node = world.spawn('node 1', { nodeId: 1 })
 * node.start((runtime) => runtime.network.onMessage((from, message) => runtime.network.send(from, message)))
 * world.run({ untilMs: 60_000 })
 * ```
 *
 * `run` is for code with callbacks only. Where promises are involved use `runAwaiting`, or `simulate` from `dure/sim`.
 */
export class Simulation {
  readonly seed: number
  readonly random: SeededRandom
  readonly network: SimulatedNetwork
  readonly #queue = new EventQueue()
  readonly #trace: Trace
  readonly #options: SimulationOptions
  readonly #processes: SimulatedProcess[] = []
  readonly #members = new Map<number, SimulatedProcess>()
  readonly #damaged = new Set<SimulatedProcess>()
  #faults: FaultPlan
  #nowUs = 0
  #sequence = 0
  #eventCount = 0
  #diskFaultCount = 0
  #afterEvent: (() => void) | undefined
  #onAbort: ((process: SimulatedProcess, reason: Error) => void) | undefined
  #nemesis: Nemesis | undefined

  constructor(options: SimulationOptions) {
    checkOptions('Simulation', options, {
      seed: 'number',
      faults: 'object',
      pictureEvents: 'number',
      describeMessage: 'function',
      replay: 'string',
    })
    this.#options = options
    this.seed = options.seed
    this.random = new SeededRandom(options.seed)
    this.#faults = options.faults ?? noFaults()
    this.network = new SimulatedNetwork(this, this.random.fork('network'))
    this.#trace = new Trace(options.pictureEvents ?? 40)
  }

  /** The faults that may be injected now. */
  get faults(): FaultPlan {
    return this.#faults
  }

  /** Stops injecting faults. Data that was already lost is not restored, and links keep their base delay and bandwidth. */
  calm(): void {
    this.#faults = noFaults()
  }

  get nowMs(): number {
    return this.#nowUs / 1_000
  }

  /** @internal */
  get nowUs(): number {
    return this.#nowUs
  }

  /** @internal The number of events that have run. */
  get eventCount(): number {
    return this.#eventCount
  }

  /**
   * @internal The number of injected disk faults: stalls, failed syncs, corruption, and crashes that lost or tore unsynced data.
   */
  get diskFaultCount(): number {
    return this.#diskFaultCount
  }

  /** A hash of the event trace. It is the same for the same seed and code, on any machine, in any time zone and locale. */
  get traceHash(): string {
    return this.#trace.hash
  }

  get processes(): readonly SimulatedProcess[] {
    return this.#processes
  }

  /** Creates a process. With a `nodeId` it is a cluster member, and otherwise a client. */
  spawn(name: string, options: ProcessOptions = {}): SimulatedProcess {
    checkOptions('simulation.spawn', options, { nodeId: 'number', promises: 'boolean', disturbed: 'boolean' })
    const process = new SimulatedProcess(this, name, this.#processes.length, options)
    assert(process.nodeId >= 0 && process.nodeId <= NODE_ID_MAX, 'a node id is from 1 to NODE_ID_MAX')
    assert(!this.#members.has(process.nodeId), `node id ${process.nodeId} is given once`)
    this.#processes.push(process)
    if (process.nodeId !== 0) this.#members.set(process.nodeId, process)
    return process
  }

  member(nodeId: number): SimulatedProcess | undefined {
    return this.#members.get(nodeId)
  }

  /** Calls `run` after the delay, regardless of process crashes and pauses. */
  after(delayMs: number, run: () => void): SimulationEvent {
    return this.schedule('world', undefined, Math.ceil(delayMs * 1_000), run)
  }

  /** Runs `check` after every event, to verify invariants. If it throws, the simulation fails. */
  afterEvent(check: () => void): void {
    this.#afterEvent = check
  }

  /** Sets the handler that is called when a process aborts. */
  onAbort(handler: (process: SimulatedProcess, reason: Error) => void): void {
    this.#onAbort = handler
  }

  /**
   * Starts the nemesis, which injects the plan's crashes, pauses, partitions and clock jumps until `untilMs`, and then
   * heals everything.
   */
  unleash(options: NemesisOptions): Nemesis {
    checkOptions('simulation.unleash', options, { untilMs: 'number', enough: 'function', atMostMs: 'number' })
    assert(this.#nemesis === undefined, 'the nemesis is unleashed once')
    this.#nemesis = new Nemesis(this, this.random.fork('nemesis'), options)
    return this.#nemesis
  }

  /** Adds a note to the trace and its diagram. */
  note(words: string, process?: SimulatedProcess): void {
    const bytes = utf8(words)
    this.#trace.record(this.#nowUs, 'note', process?.number ?? -1, -1, bytes.length, checksum(bytes), words)
  }

  // Methods that run the simulation.

  /** Runs synchronously up to the virtual time `untilMs`. For code with promises, use `runAwaiting`. */
  run(options: { readonly untilMs: number }): void {
    checkOptions('simulation.run', options, { untilMs: 'number' })
    const untilUs = options.untilMs * 1_000
    while (this.#queue.nextTimeUs <= untilUs) this.#step()
    if (untilUs > this.#nowUs) this.#nowUs = untilUs
  }

  /** Runs until the condition holds after an event, for at most `withinMs`. Returns whether it holds. */
  runUntil(condition: () => boolean, options: { readonly withinMs: number }): boolean {
    checkOptions('simulation.runUntil', options, { withinMs: 'number' })
    const untilUs = this.#nowUs + options.withinMs * 1_000
    while (!condition()) {
      if (this.#queue.nextTimeUs > untilUs) {
        this.#nowUs = untilUs
        return condition()
      }
      this.#step()
    }
    return true
  }

  /**
   * Like `runUntil`, but drains the microtask queue after each event of a process that uses promises. Code after an
   * `await` thus runs at the virtual time of the awaited event.
   */
  async runAwaiting(
    condition: () => boolean,
    options: { readonly withinMs: number },
    guard: { enter(): void; leave(): void } = { enter() {}, leave() {} },
  ): Promise<boolean> {
    checkOptions('simulation.runAwaiting', options, { withinMs: 'number' })
    const untilUs = this.#nowUs + options.withinMs * 1_000
    let held = false
    await eachAfterMicrotasks(() => {
      while (!(held = condition())) {
        if (this.#queue.nextTimeUs > untilUs) {
          if (untilUs < Number.POSITIVE_INFINITY) this.#nowUs = untilUs
          return false
        }
        if (this.#step()) return true
      }
      return false
    }, guard)
    return held
  }

  /** Runs the next event. Returns whether the microtask queue must be drained afterwards. */
  #step(): boolean {
    const event = this.#queue.pop()
    if (event === undefined) return false
    this.#nowUs = event.timeUs
    const incarnation = event.incarnation
    if (incarnation !== undefined) {
      if (incarnation.isDead) return false
      if (incarnation.isPaused) {
        incarnation.backlog.push(event)
        return false
      }
    }
    this.#eventCount++
    const { kind } = event
    // Timer and `soon` events are added to the trace here rather than by their callbacks. They are the most frequent
    // events, and wrapping each callback would cost more than the recording itself.
    if (kind === 'timer' || kind === 'soon') this.record(kind, incarnation!.process.number)
    try {
      event.run()
      this.#afterEvent?.()
    } catch (error) {
      if (!(error instanceof ProcessEnded)) throw this.failure(error)
    }
    return incarnation === undefined || incarnation.process.usesPromises
  }

  // The methods below are called by the simulation's clocks, disks and network.

  /** @internal */
  schedule(
    kind: EventKind,
    incarnation: Incarnation | undefined,
    delayUs: number,
    run: () => void,
  ): SimulationEvent {
    const event = new SimulationEvent(this.#nowUs + delayUs, this.#sequence++, kind, incarnation, run)
    this.#queue.push(event)
    return event
  }

  /** @internal */
  scheduleTick(incarnation: Incarnation, run: () => void): void {
    this.#queue.push(
      new SimulationEvent(this.#nowUs, this.#sequence++ - TICK_PRIORITY, 'soon', incarnation, run),
    )
  }

  /** @internal Queues an event that was deferred while its process was paused, to run at the current time. */
  reschedule(event: SimulationEvent): void {
    event.timeUs = this.#nowUs
    event.sequence = this.#sequence++
    this.#queue.push(event)
  }

  cancel(event: SimulationEvent): void {
    this.#queue.cancel(event)
  }

  /** @internal */
  record(kind: EventKind, process: number, detail?: unknown, sizeBytes = 0): void {
    this.#trace.record(this.#nowUs, kind, process, -1, sizeBytes, 0, detail)
  }

  /** @internal */
  recordMessage(process: number, from: number, check: number, message: Uint8Array): void {
    this.#trace.record(this.#nowUs, 'message', process, from, message.length, check, message)
  }

  /** @internal */
  aborted(process: SimulatedProcess, reason: Error): void {
    this.#nemesis?.aborted(process)
    this.#onAbort?.(process, reason)
  }

  /** @internal */
  diskFaultStruck(): void {
    this.#diskFaultCount++
  }

  /** @internal Whether a fault may damage this process's disk, given that at most `processesMax` disks may be damaged. */
  mayDamage(process: SimulatedProcess, processesMax: number): boolean {
    if (this.#damaged.has(process)) return true
    if (this.#damaged.size >= processesMax) return false
    this.#damaged.add(process)
    return true
  }

  // Failure reporting.

  /** Draws a text diagram of the most recent events, with one column for each process. */
  picture(): string {
    return drawSpaceTimeDiagram(
      this.#trace.milestones(),
      this.#trace.last(),
      this.#processes,
      this.#options.describeMessage,
    )
  }

  /** Creates an error that contains the most recent events. */
  failure(cause: unknown): SimulationError {
    if (cause instanceof SimulationError) return cause
    return new SimulationError({
      seed: this.seed,
      virtualTimeMs: this.nowMs,
      picture: this.picture(),
      replay: this.#options.replay ?? `run it again with seed ${this.seed}`,
      cause,
    })
  }
}
