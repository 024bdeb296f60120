import { mark } from '../../foundation/marks.ts'
import type { Clock } from '../clock.ts'
import type { Disk } from '../disk.ts'
import type { Endpoint, Network, SendOutcome } from '../network.ts'
import type { Random } from '../random.ts'
import type { Runtime, Timer } from '../runtime.ts'
import type { SeededRandom } from '../seeded-random.ts'
import { SoonScheduler } from '../soon-scheduler.ts'
import type { SimulationEvent } from './event-queue.ts'
import type { Incarnation } from './incarnation.ts'
import type { ProcessClock } from './process-clock.ts'
import type { Scheduler } from './scheduler.ts'
import type { SimulatedDisk } from './simulated-disk.ts'

/**
 * The maximum delay of a `Runtime.soon` callback. It simulates the rest of an event-loop iteration, during which more
 * messages can arrive and be batched.
 */
const TURN_US_MAX = 40
/**
 * The share of process starts in which `soon` runs its callback right after the current event if the caller passes
 * `isQuiet`, as on Node. In the others, `soon` always waits, so that more messages are batched.
 */
const QUIET_PATH_PROBABILITY = 0.75

/** Thrown by `abort` to unwind the code of the aborted process. The simulation catches it. */
export class ProcessEnded extends Error {
  override readonly name = 'ProcessEnded'
}

/** The part of `SimulatedNetwork` that the runtime of a simulated process uses. */
interface NetworkAccess {
  send(from: Incarnation, to: Endpoint, message: Uint8Array): SendOutcome
  connect(from: Incarnation, address: string): Endpoint
  disconnect(from: Incarnation, endpoint: Endpoint): void
  isReachable(from: Incarnation, endpoint: Endpoint): boolean
  hangUp(dead: Incarnation): void
}

/** The part of `Simulation` that a runtime uses. */
export interface RuntimeHost extends Scheduler {
  readonly network: NetworkAccess
  /** Runs `run` right after the current event, before the other events that are due. */
  scheduleTick(incarnation: Incarnation, run: () => void): void
}

/** The part of `SimulatedProcess` that its runtime uses. */
interface RuntimeProcess {
  readonly clock: ProcessClock
  readonly disk: SimulatedDisk
  abort(incarnation: Incarnation, reason: Error): void
}

/** The `Runtime` for one run of a simulated process. After that process crashes, all its methods do nothing. */
export class SimulatedRuntime implements Runtime {
  readonly clock: Clock
  readonly random: Random
  readonly network: Network
  readonly disk: Disk
  /** Errors are stored without stack traces, whose file paths would make a run differ between machines. */
  readonly omitsStacks = true
  readonly #world: RuntimeHost
  readonly #incarnation: Incarnation
  readonly #process: RuntimeProcess
  readonly #scheduler: SoonScheduler
  readonly #hasQuietPath: boolean

  constructor(world: RuntimeHost, process: RuntimeProcess, incarnation: Incarnation, random: SeededRandom) {
    this.#process = process
    this.#world = world
    this.#incarnation = incarnation
    const turns = random.fork('turns')
    this.#scheduler = new SoonScheduler({
      tick: (run) => {
        mark('runtime/quiet-tick')
        world.scheduleTick(incarnation, run)
      },
      immediate: (run) => void world.schedule('soon', incarnation, turns.integer(1, TURN_US_MAX), run),
    })
    this.#hasQuietPath = random.fork('quiet path').chance(QUIET_PATH_PROBABILITY)
    this.clock = process.clock
    this.random = random.fork('random')
    this.network = new IncarnationNetwork(world, incarnation)
    this.disk = process.disk.openFor(incarnation)
  }

  timer(delayMs: number, fire: () => void): Timer {
    const incarnation = this.#incarnation
    if (incarnation.isDead) return deadTimer
    const world = this.#world
    const event = world.schedule('timer', incarnation, this.#process.clock.worldUs(delayMs), fire)
    return new SimulatedTimer(world, event)
  }

  soon(run: () => void, isQuiet = false): void {
    if (!this.#incarnation.isDead) this.#scheduler.soon(run, isQuiet && this.#hasQuietPath)
  }

  abort(reason: Error): never {
    this.#process.abort(this.#incarnation, reason)
    throw new ProcessEnded(reason.message, { cause: reason })
  }
}

class SimulatedTimer implements Timer {
  readonly #world: Scheduler
  readonly #event: SimulationEvent

  constructor(world: Scheduler, event: SimulationEvent) {
    this.#world = world
    this.#event = event
  }

  cancel(): void {
    this.#world.cancel(this.#event)
  }
}

const deadTimer: Timer = { cancel() {} }

class IncarnationNetwork implements Network {
  readonly #world: RuntimeHost
  readonly #incarnation: Incarnation

  constructor(world: RuntimeHost, incarnation: Incarnation) {
    this.#world = world
    this.#incarnation = incarnation
  }

  onMessage(handler: (from: Endpoint, message: Uint8Array) => void): void {
    this.#incarnation.onMessage = handler
  }

  onDisconnect(handler: (from: Endpoint) => void): void {
    this.#incarnation.onDisconnect = handler
  }

  onMemberConnection(handler: (member: Endpoint, isConnected: boolean) => void): void {
    this.#incarnation.onMemberConnection = handler
  }

  send(to: Endpoint, message: Uint8Array): SendOutcome {
    if (this.#incarnation.isDead) return 'unreachable'
    return this.#world.network.send(this.#incarnation, to, message)
  }

  connect(address: string): Endpoint {
    return this.#world.network.connect(this.#incarnation, address)
  }

  disconnect(endpoint: Endpoint): void {
    if (!this.#incarnation.isDead) this.#world.network.disconnect(this.#incarnation, endpoint)
  }

  /** Unlike `NodeNetwork`, this does not refuse removed members. They may still send, and the protocol ignores them. */
  setPeers(peers: ReadonlyMap<number, readonly string[]>): void {
    this.#incarnation.peers = peers
  }

  isReachable(endpoint: Endpoint): boolean {
    return !this.#incarnation.isDead && this.#world.network.isReachable(this.#incarnation, endpoint)
  }
}
