import { assert } from '../../foundation/assert.ts'
import { NODE_ID_MAX } from '../../foundation/ids.ts'
import type { Runtime } from '../runtime.ts'
import type { SeededRandom } from '../seeded-random.ts'
import { Incarnation } from './incarnation.ts'
import { ProcessClock } from './process-clock.ts'
import { type DiskHost, SimulatedDisk } from './simulated-disk.ts'
import { type RuntimeHost, SimulatedRuntime } from './simulated-runtime.ts'

export interface ProcessOptions {
  /**
   * Makes the process a member: other members send to this endpoint, and clients connect to `node/<id>`. Without it,
   * the process is a client.
   */
  readonly nodeId?: number
  /**
   * Set to false if the process's code uses only callbacks. `Simulation.runAwaiting` then does not drain the microtask
   * queue after its events.
   */
  readonly promises?: boolean
  /**
   * Whether fault injection may crash, pause or partition the process and move its clock. By default, true if it has a
   * `nodeId`.
   */
  readonly disturbed?: boolean
}

/** The part of `Simulation` that a process uses. */
interface ProcessHost extends RuntimeHost, DiskHost {
  readonly random: SeededRandom
  aborted(process: SimulatedProcess, reason: Error): void
  mayDamage(process: SimulatedProcess, processesMax: number): boolean
}

/**
 * A simulated process. Its disk and its clock survive a crash; its memory does not.
 *
 * ```ts
 * const node = world.spawn('node 1', { nodeId: 1 })
 * node.start((runtime) => serve(runtime))
 * world.run({ untilMs: 1_000 })
 * node.crash()
 * node.restart()
 * ```
 */
export class SimulatedProcess {
  readonly name: string
  /** The process's index in the simulation, from 0. */
  readonly number: number
  /** The node's id; 0 for a client. */
  readonly nodeId: number
  /** @internal */
  usesPromises: boolean
  readonly #isDisturbed: boolean
  readonly disk: SimulatedDisk
  readonly clock: ProcessClock
  readonly #world: ProcessHost
  readonly #random: SeededRandom
  #main: ((runtime: Runtime) => void) | undefined
  #incarnation: Incarnation | undefined
  #incarnations = 0
  #abortReason: Error | undefined
  #isRetired = false

  constructor(world: ProcessHost, name: string, number: number, options: ProcessOptions) {
    this.#world = world
    this.name = name
    this.number = number
    this.nodeId = options.nodeId ?? 0
    this.usesPromises = options.promises ?? true
    this.#isDisturbed = options.disturbed ?? this.nodeId !== 0
    this.#random = world.random.fork(`process ${name}`)
    const mayDamage = (processesMax: number) => world.mayDamage(this, processesMax)
    this.disk = new SimulatedDisk(world, { number, mayDamage }, this.#random.fork('disk'))
    this.clock = new ProcessClock(world, this.#random.fork('clock'))
  }

  /** @internal Whether the random fault injector (`Nemesis`) may inject faults into this process. */
  get isDisturbed(): boolean {
    return this.#isDisturbed && !this.#isRetired
  }

  /** @internal */
  get isRunning(): boolean {
    return this.#incarnation !== undefined
  }

  get isPaused(): boolean {
    return this.#incarnation?.isPaused ?? false
  }

  /** How many times the process has been started. */
  get incarnations(): number {
    return this.#incarnations
  }

  /** @internal The state of the current run of the process, or undefined while it is stopped. */
  get incarnation(): Incarnation | undefined {
    return this.#incarnation
  }

  /** @internal Why the process last aborted; undefined if it has been started since. */
  get abortReason(): Error | undefined {
    return this.#abortReason
  }

  /** Runs `main` with a new runtime, as the next event at the current virtual time. */
  start(main: (runtime: Runtime) => void): void {
    const [incarnation, runtime] = this.#begin(main)
    this.#world.schedule('start', incarnation, 0, () => {
      this.#world.record('start', this.number)
      main(runtime)
    })
  }

  /** Like `start`, but runs `main` synchronously. For code that already runs inside an event. */
  startNow(main: (runtime: Runtime) => void): void {
    const [, runtime] = this.#begin(main)
    this.#world.record('start', this.number)
    main(runtime)
  }

  #begin(main: (runtime: Runtime) => void): [Incarnation, Runtime] {
    assert(this.#incarnation === undefined, `${this.name} is not running when it is started`)
    this.#main = main
    this.#abortReason = undefined
    const number = ++this.#incarnations
    const incarnation = new Incarnation(this, number, NODE_ID_MAX + 1)
    this.#incarnation = incarnation
    return [incarnation, new SimulatedRuntime(this.#world, this, incarnation, this.#random.fork(number))]
  }

  /**
   * Kills the process. Its memory and the messages in flight to it are lost. The fault plan decides whether its
   * unsynced disk writes are lost too.
   */
  crash(): void {
    const incarnation = this.#incarnation
    if (incarnation === undefined) return
    this.#world.record('crash', this.number)
    incarnation.isDead = true
    incarnation.outputLost = this.#random.next() < 0.5
    incarnation.backlog = []
    this.#incarnation = undefined
    this.#world.network.hangUp(incarnation)
    this.disk.crash()
  }

  /** Restarts the process with the same `main`, crashing it first if it is running. */
  restart(): void {
    assert(this.#main !== undefined, `${this.name} was started before it is restarted`)
    assert(!this.#isRetired, `${this.name} was removed permanently, and cannot restart`)
    this.crash()
    this.start(this.#main)
  }

  /** Pauses the process: all its events are deferred until `resume`, when they run in a burst. */
  pause(): void {
    const incarnation = this.#incarnation
    if (incarnation === undefined || incarnation.isPaused) return
    this.#world.record('pause', this.number)
    incarnation.isPaused = true
  }

  /** Resumes a paused process. */
  resume(): void {
    const incarnation = this.#incarnation
    if (incarnation === undefined || !incarnation.isPaused) return
    this.#world.record('resume', this.number)
    incarnation.isPaused = false
    const backlog = incarnation.backlog
    incarnation.backlog = []
    for (const event of backlog) {
      if (!event.cancelled) this.#world.reschedule(event)
    }
  }

  /** Stops the process permanently. It gets no more injected faults, and cannot be restarted. */
  retire(): void {
    this.crash()
    this.#isRetired = true
  }

  /** Empties the process's disk, as if the machine were replaced. */
  wipeDisk(): void {
    assert(this.#incarnation === undefined, `${this.name} is stopped when its disk is wiped`)
    this.disk.wipe()
  }

  /** @internal Called by the runtime when the process aborts. */
  abort(incarnation: Incarnation, reason: Error): void {
    if (incarnation.isDead) return
    this.#abortReason = reason
    this.#world.record('abort', this.number, reason)
    this.crash()
    this.#world.aborted(this, reason)
  }
}
