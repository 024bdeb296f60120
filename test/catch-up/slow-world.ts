import { Dure } from '../../src/app/dure.ts'
import type { BlockRuntime } from '../../src/blocks/core/block-context.ts'
import { Client } from '../../src/cluster/client/client.ts'
import { ClientStore } from '../../src/cluster/client/client-store.ts'
import { remoteGuarantees } from '../../src/cluster/client/remote/connect-remote.ts'
import { RemoteTransport } from '../../src/cluster/client/remote/remote-transport.ts'
import type { NodeObserver } from '../../src/cluster/node/dispatcher/node-observer.ts'
import { nodeId } from '../../src/foundation/ids.ts'
import { playToEnd } from '../../src/proof/operations/run-operations-seed.ts'
import { addressOf, SimulatedNodes } from '../../src/proof/operations/simulated-nodes.ts'
import type { Runtime } from '../../src/runtime/runtime.ts'
import type { SeededRandom } from '../../src/runtime/seeded-random.ts'
import { noFaults } from '../../src/runtime/simulated/faults.ts'
import type { SimulatedProcess } from '../../src/runtime/simulated/simulated-process.ts'
import { Simulation } from '../../src/runtime/simulated/simulation.ts'
import { Findings } from './findings.ts'
import { type Limits, limitsOf, type Size } from './limits.ts'

/** How often the oracles compare the reports with the true state. */
export const SAMPLE_MS = 100

export interface Path {
  readonly bytesPerSecond: number
  /** In each direction. */
  readonly delayMs: number
}

export interface Application {
  readonly process: SimulatedProcess
  readonly runtime: BlockRuntime
  readonly store: ClientStore
  readonly dure: Dure
}

/** A simulation whose only faults are the slow paths and outages that a scenario sets up. */
export class SlowWorld {
  readonly simulation: Simulation
  readonly random: SeededRandom
  readonly limits: Limits
  readonly findings = new Findings()
  readonly #network = { ...noFaults().network }
  readonly #time: BlockRuntime

  constructor(seed: number, size: Size, scenario: string) {
    this.simulation = new Simulation({ seed, faults: { ...noFaults(), network: this.#network } })
    this.random = this.simulation.random.fork(scenario)
    this.limits = limitsOf(size)
    this.#time = timeOf(this.spawn().runtime)
  }

  get nowMs(): number {
    return this.simulation.nowMs
  }

  /** Runs a scenario, and returns the rules that it has broken. */
  async play(scenario: () => Promise<void>): Promise<readonly string[]> {
    const error = await playToEnd(this.simulation, scenario)
    if (error !== undefined) this.findings.add('liveness', 'the scenario ends', error.stack ?? error.message)
    return this.findings.all
  }

  /** Draws from a range whose orders of magnitude are equally likely. */
  draw(min: number, max: number): number {
    return Math.round(min * (max / min) ** this.random.next())
  }

  drawPath(): Path {
    return { bytesPerSecond: this.draw(500_000, 4_000_000), delayMs: this.draw(1, 50) }
  }

  /** Sets a path's delay, and leaves its bandwidth unlimited. The two processes must not have communicated yet. */
  separate(left: SimulatedProcess, right: SimulatedProcess, { delayMs }: Path): void {
    // A link draws its delay from the fault plan when it is first used.
    this.#network.delayMs = { min: delayMs, max: delayMs }
    this.limit(left, right, Number.POSITIVE_INFINITY)
    this.#network.delayMs = noFaults().network.delayMs
  }

  limit(left: SimulatedProcess, right: SimulatedProcess, bytesPerSecond: number): void {
    this.simulation.network.setBandwidth(left, right, bytesPerSecond)
    this.simulation.network.setBandwidth(right, left, bytesPerSecond)
  }

  /** Returns a function that counts the bytes between a process and its peers from now on, in both directions. */
  meter(process: SimulatedProcess, peers: readonly SimulatedProcess[]): () => number {
    const { network } = this.simulation
    const total = (): number =>
      peers.reduce(
        (sum, peer) => sum + network.sentBytes(peer, process) + network.sentBytes(process, peer),
        0,
      )
    const before = total()
    return () => total() - before
  }

  /** Creates a cluster, which is not started yet. */
  cluster(ids: readonly number[], observer: NodeObserver = {}): SimulatedNodes {
    const nodes = new SimulatedNodes(this.simulation, this.#time, () => ({ storage: this.limits }), observer)
    nodes.clusterId = `cluster-${ids[0]}`
    nodes.members = ids.map(nodeId)
    // Creates the machines, so that their paths can be set up before they start.
    for (const id of ids) nodes.wipe(id)
    return nodes
  }

  machine(id: number): SimulatedProcess {
    return this.simulation.member(id)!
  }

  /** Starts a client of these nodes in a new process. */
  connect(ids: readonly number[], prepare?: (process: SimulatedProcess) => void): Application {
    const { process, runtime } = this.spawn()
    prepare?.(process)
    const client = new Client(runtime, new RemoteTransport(runtime, ids.map(addressOf)))
    const store = new ClientStore(runtime, client, remoteGuarantees)
    const time = timeOf(runtime)
    return { process, runtime: time, store, dure: new Dure(store, time) }
  }

  spawn(): { readonly process: SimulatedProcess; readonly runtime: Runtime } {
    const process = this.simulation.spawn(`client ${this.simulation.processes.length}`)
    let runtime: Runtime | undefined
    process.startNow((given) => {
      runtime = given
    })
    return { process, runtime: runtime! }
  }

  sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.simulation.after(delayMs, resolve))
  }

  /** Calls `sample` regularly until the scenario ends. */
  keepSampling(sample: () => void): void {
    sample()
    this.simulation.after(SAMPLE_MS, () => this.keepSampling(sample))
  }

  /** Waits for a condition, and returns whether it came true in time. If not, that is a finding. */
  async expectWithin(withinMs: number, rule: string, holds: () => boolean): Promise<boolean> {
    for (const endMs = this.nowMs + withinMs; !holds(); await this.sleep(SAMPLE_MS)) {
      if (this.nowMs < endMs) continue
      this.findings.add('liveness', rule, `not within ${Math.round(withinMs)} ms`)
      return false
    }
    return true
  }
}

const timeOf = (runtime: Runtime): BlockRuntime => ({
  clock: runtime.clock,
  random: runtime.random,
  timer: (delayMs, fire) => runtime.timer(delayMs, fire),
  name: 'application',
  omitsStacks: true,
  logger: { warn() {}, error() {} },
})
