import { Dure } from '../../../app/dure.ts'
import type { BlockRuntime } from '../../../blocks/core/block-context.ts'
import { Client } from '../../../cluster/client/client.ts'
import { ClientStore } from '../../../cluster/client/client-store.ts'
import { remoteGuarantees } from '../../../cluster/client/remote/connect-remote.ts'
import { RemoteTransport } from '../../../cluster/client/remote/remote-transport.ts'
import { noTableFaults } from '../../../cluster/storage/table/memory/table-faults.ts'
import type { NodeStatus } from '../../../cluster/wire/node-status.ts'
import { checkOptions } from '../../../foundation/check-names.ts'
import { DureError } from '../../../foundation/errors.ts'
import { Simulation } from '../../../runtime/simulated/simulation.ts'
import { type ClusterPlan, SimulatedCluster, type SimulatedNode } from '../../simulation/simulated-cluster.ts'
import type { TestCluster } from '../test-cluster.ts'
import { VirtualTimeDriver } from './virtual-time-driver.ts'
import { withVirtualTime } from './with-virtual-time.ts'

const LEADER_TIMEOUT_MS = 30_000
const POLL_MS = 5

/** A whole cluster in this thread, on virtual time. */
export class SimulatedTestCluster implements TestCluster {
  readonly seed: number
  readonly #world: Simulation
  readonly #cluster: SimulatedCluster
  readonly #pump: VirtualTimeDriver
  #clients = 0

  constructor(
    nodeCount: number,
    seed: number = Math.floor(Math.random() * 2 ** 31),
    options: Partial<Pick<ClusterPlan, 'zones' | 'deadAfterMs' | 'observe' | 'storage'>> = {},
  ) {
    this.seed = seed
    this.#world = new Simulation({ seed, replay: `testCluster({ simulated: true, seed: ${seed} })` })
    this.#pump = new VirtualTimeDriver(this.#world)
    const plan = { nodeCount, raft: {}, storage: {}, tableFaults: noTableFaults, ...options }
    this.#cluster = new SimulatedCluster(this.#world, plan, [])
    this.#cluster.start()
  }

  get nodes(): readonly number[] {
    return this.#cluster.nodes.map(({ id }) => id)
  }

  get addresses(): never {
    throw onlyHere('has no addresses')
  }

  get underTest(): never {
    throw onlyHere('cannot be given to testService')
  }

  async open(options: { readonly node?: number } = {}): Promise<Dure> {
    checkOptions('cluster.open', options, { node: 'number' })
    const { node } = options
    const addresses = node === undefined ? this.#cluster.addresses : [`node/${this.#node(node).id}`]
    const process = this.#world.spawn(`client ${++this.#clients}`)
    let store: ClientStore | undefined
    let time: BlockRuntime | undefined
    process.startNow((runtime) => {
      const { clock, random } = runtime
      time = { clock, random, timer: this.#pump.timerOf(runtime), name: process.name, omitsStacks: true }
      const transport = new RemoteTransport(runtime, addresses, { pinned: node !== undefined })
      store = new ClientStore(runtime, new Client(runtime, transport), remoteGuarantees)
    })
    return new Dure(withVirtualTime(store!, this.#pump), time)
  }

  async leader(options: Parameters<TestCluster['leader']>[0] = {}): Promise<number> {
    checkOptions('cluster.leader', options, { among: 'object', timeoutMs: 'number' })
    const { among = this.nodes, timeoutMs = LEADER_TIMEOUT_MS } = options
    const asked = among.map((node) => this.#node(node))
    const deadlineMs = this.#world.nowMs + timeoutMs
    for (;;) {
      const leading = asked
        .filter(({ process, node }) => process.isRunning && !process.isPaused && node !== undefined)
        .flatMap(({ id, node }) => {
          const { state, term } = node!.status
          return state === 'leader' ? [{ id, term }] : []
        })
        .toSorted((a, b) => b.term - a.term)
      if (leading[0] !== undefined) return leading[0].id
      if (this.#world.nowMs >= deadlineMs) {
        throw new DureError(
          'timeout',
          `waited ${timeoutMs} ms of virtual time for a leader among ${among.join(', ')}`,
        )
      }
      await this.sleep(POLL_MS)
    }
  }

  statusOf(node: number): NodeStatus {
    return this.#require('inspect', node, (process) => process.isRunning, 'dead').node!.status
  }

  async kill(node: number): Promise<void> {
    const simulated = this.#require('kill', node, (process) => process.isRunning, 'dead')
    simulated.process.crash()
    simulated.node = undefined
  }

  /** Resolves once the node serves requests, as with a real node. */
  async start(node: number): Promise<void> {
    const simulated = this.#require('start', node, (process) => !process.isRunning, 'running')
    simulated.process.restart()
    while (simulated.node === undefined && simulated.refused === undefined) await this.sleep(1)
    if (simulated.refused !== undefined) throw simulated.refused
  }

  async pause(node: number): Promise<void> {
    const may = (process: SimulatedNode['process']) => process.isRunning && !process.isPaused
    this.#require('pause', node, may, 'not running').process.pause()
  }

  async resume(node: number): Promise<void> {
    this.#require('resume', node, (process) => process.isPaused, 'not paused').process.resume()
  }

  async partition(groups: readonly (readonly number[])[]): Promise<void> {
    const grouped = groups.flat()
    const alone = this.nodes.filter((node) => !grouped.includes(node)).map((node) => [node])
    this.#world.network.partition(
      [...groups, ...alone].map((group) => group.map((node) => this.#node(node).process)),
    )
  }

  async heal(): Promise<void> {
    this.#world.network.heal()
  }

  /** Limits the bandwidth of each link from another node to this one. `Infinity` removes the limit. */
  limitBandwidthTo(node: number, bytesPerSecond: number): void {
    for (const { id, process } of this.#cluster.nodes)
      if (id !== node) this.#world.network.setBandwidth(process, this.#node(node).process, bytesPerSecond)
  }

  sleep(delayMs: number): Promise<void> {
    return this.#pump.sleep(delayMs)
  }

  async run<Value>(body: () => Promise<Value>): Promise<Value> {
    try {
      return await this.#pump.during(body())
    } catch (error) {
      console.error(this.report())
      throw error
    }
  }

  report(): string {
    return `The test's cluster was simulated.\n\n${this.#world.picture()}\n\nto replay: testCluster({ simulated: true, seed: ${this.seed} })`
  }

  async close(): Promise<void> {
    this.#pump.end(new DureError('closed', "the test's cluster is closed"))
    for (const { process } of this.#cluster.nodes) process.crash()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  #require(
    what: string,
    node: number,
    may: (process: SimulatedNode['process']) => boolean,
    found: string,
  ): SimulatedNode {
    const simulated = this.#node(node)
    if (may(simulated.process)) return simulated
    throw new DureError('invalid', `asked to ${what} node ${node}, but it is ${found}: nothing was done`)
  }

  #node(node: number): SimulatedNode {
    const found = this.#cluster.nodes[node - 1]
    if (found !== undefined) return found
    throw new DureError('invalid', `there is no node ${node}, only ${this.nodes.join(', ')}`)
  }
}

const onlyHere = (what: string): DureError =>
  new DureError(
    'unsupported',
    `a simulated cluster ${what}: other processes cannot reach it, and it runs on virtual time. Omit simulated: true`,
  )
