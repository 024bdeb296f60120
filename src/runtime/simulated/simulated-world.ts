import { checkOptions } from '../../foundation/check-names.ts'
import { DureError } from '../../foundation/errors.ts'
import type { Random } from '../random.ts'
import type { Runtime } from '../runtime.ts'
import type { SimulatedNetwork } from './simulated-network.ts'
import type { ProcessOptions, SimulatedProcess } from './simulated-process.ts'
import type { Simulation } from './simulation.ts'

/**
 * The API that a test scenario receives. It wraps `Simulation` with promises, and runs the user's services in simulated
 * processes.
 */
export class SimulatedWorld {
  /** The underlying simulation, for injecting faults manually and scheduling events. */
  readonly simulation: Simulation
  /** Seeded random numbers for the scenario itself. */
  readonly random: Random
  readonly #faultsOver: Promise<void>

  constructor(simulation: Simulation, faultsOver: Promise<void>) {
    this.simulation = simulation
    this.random = simulation.random.fork('scenario')
    this.#faultsOver = faultsOver
  }

  get seed(): number {
    return this.simulation.seed
  }

  get nowMs(): number {
    return this.simulation.nowMs
  }

  get network(): SimulatedNetwork {
    return this.simulation.network
  }

  /**
   * Starts a process that runs one service. The factory is called again, with a new runtime, each time the process is
   * restarted; whatever the service should remember has to be on the runtime's disk.
   *
   * With a `nodeId` others reach it as `node/<id>`, and it is subject to the plan's faults. Without one it is a client,
   * which faults leave alone.
   */
  spawn<Service>(
    name: string,
    factory: (runtime: Runtime) => Service,
    options: ProcessOptions = {},
  ): SimulatedService<Service> {
    const process = this.simulation.spawn(name, options)
    const service = new SimulatedService<Service>(process)
    // Started synchronously, so that the caller's next line can use the service.
    process.startNow((runtime) => service.replace(factory(runtime)))
    return service
  }

  /** Waits in virtual time. */
  sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => {
      this.simulation.after(delayMs, resolve)
    })
  }

  /** Checks the condition every virtual millisecond until it holds. Throws `timeout` after `withinMs`. */
  async until(condition: () => boolean, options: { readonly withinMs: number }): Promise<void> {
    checkOptions('world.until', options, { withinMs: 'number' })
    const endMs = this.nowMs + options.withinMs
    while (!condition()) {
      if (this.nowMs >= endMs) {
        throw new DureError(
          'timeout',
          `the condition did not hold within ${options.withinMs} ms of virtual time`,
        )
      }
      await this.sleep(1)
    }
  }

  /**
   * Resolves when the fault phase is over: partitions are healed and processes are running, so liveness can be checked.
   */
  faultsOver(): Promise<void> {
    return this.#faultsOver
  }

  /** Runs `check` after every event. If it throws, the run fails. */
  afterEvent(check: () => void): void {
    this.simulation.afterEvent(check)
  }

  /** Adds a note to the event diagram that is printed if the simulation fails. */
  note(words: string): void {
    this.simulation.note(words)
  }
}

/** A handle to a user's service that runs in a simulated process, which can crash and restart. */
export class SimulatedService<Service> {
  readonly process: SimulatedProcess
  #current: Service | undefined

  constructor(process: SimulatedProcess) {
    this.process = process
  }

  /** The service instance that was created at the process's latest start. Throws while the process is down. */
  get service(): Service {
    if (!this.process.isRunning) {
      throw new DureError('unavailable', `${this.process.name} is down; call it again after its restart`)
    }
    return this.#current as Service
  }

  replace(service: Service): void {
    this.#current = service
  }
}
