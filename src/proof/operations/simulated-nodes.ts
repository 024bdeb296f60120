import { type BlockRuntime, sleep } from '../../blocks/core/block-context.ts'
import type { NodeObserver } from '../../cluster/node/dispatcher/node-observer.ts'
import { type EmbeddedNode, openNode } from '../../cluster/node/host/node.ts'
import type { NodeOptions } from '../../cluster/node/options/node-options.ts'
import { userRowKey, userSpaceEnd } from '../../cluster/node/state-machine/row.ts'
import { DurableTables } from '../../cluster/storage/table/memory/durable-tables.ts'
import { MemoryTableStore } from '../../cluster/storage/table/memory/memory-table-store.ts'
import { noTableFaults } from '../../cluster/storage/table/memory/table-faults.ts'
import type { Table } from '../../cluster/storage/table/table.ts'
import { text } from '../../foundation/bytes.ts'
import { type GroupId, type NodeId, nodeId } from '../../foundation/ids.ts'
import type { Runtime } from '../../runtime/runtime.ts'
import type { SimulatedProcess } from '../../runtime/simulated/simulated-process.ts'
import type { Simulation } from '../../runtime/simulated/simulation.ts'
import { BrokenInvariant } from '../simulation/invariants/invariant.ts'

interface Machine {
  readonly process: SimulatedProcess
  readonly tables: DurableTables
  /** The tables of the current process, which include the rows that are not flushed yet. */
  readonly opened: Map<GroupId, Table>
  node: EmbeddedNode | undefined
}

export type OptionsOfNode = (node: NodeId) => Pick<NodeOptions, 'raft' | 'storage' | 'zone' | 'healing'>

/** The disk and tables of a simulated machine, as an offline command such as a restore accesses them. */
export interface DataDirectory {
  readonly runtime: Runtime
  readonly openTables: NodeOptions['openTables']
}

/** How long to wait after stopping a node, so that its in-flight messages are delivered or dropped. */
const DOWN_MS = 50
/**
 * The size of a write-ahead log segment. It is small to keep restarts fast, because a node reads its whole last segment
 * at every start.
 */
const SEGMENT_BYTES = 256 << 10

export const addressOf = (node: number): string => `node/${node}`

/** Starts and stops simulated nodes as `dure up` does real ones. A restore reuses the machines, and with them the node ids. */
export class SimulatedNodes {
  /** The cluster id, as stored in `cluster.json`. */
  clusterId = 'simulated'
  members: readonly NodeId[] = []
  readonly #world: Simulation
  readonly #time: BlockRuntime
  readonly #optionsOf: OptionsOfNode
  readonly #observer: NodeObserver
  readonly #machines = new Map<number, Machine>()
  #starts = 0

  constructor(world: Simulation, time: BlockRuntime, optionsOf: OptionsOfNode, observer: NodeObserver = {}) {
    this.#world = world
    this.#time = time
    this.#optionsOf = optionsOf
    this.#observer = observer
    world.onAbort((process, reason) => {
      throw new BrokenInvariant('no node stops by itself', `${process.name} stopped: ${reason.message}`)
    })
  }

  get running(): readonly EmbeddedNode[] {
    return this.members.flatMap((id) => this.#machine(id).node ?? [])
  }

  /**
   * Starts a node. For a new node, pass `first`: its disk is then wiped, and it either initializes a new cluster or
   * joins the existing one.
   */
  start(id: NodeId, first?: 'initialize' | 'join'): Promise<void> {
    if (first !== undefined) this.wipe(id)
    return this.startWith(id, first)
  }

  /** Starts a node on its disk as it is, with `--initialize`, `--join` or neither. */
  startWith(id: NodeId, flag: 'initialize' | 'join' | undefined): Promise<void> {
    const machine = this.#machine(id)
    const own = this.#optionsOf(id)
    const options = {
      ...own,
      clusterId: this.clusterId,
      nodeId: id,
      members: this.members.map((node) => ({ node, address: addressOf(node) })),
      initialize: flag !== undefined,
      newDirectoryId: `directory-${++this.#starts}`,
      join: flag === 'join',
      storage: { segmentBytes: SEGMENT_BYTES, ...own.storage },
    }
    return new Promise((resolve, reject) => {
      machine.process.start((runtime) =>
        openNode(
          runtime,
          { ...options, openTables: tablesOf(machine, runtime) },
          (error, node) => {
            machine.node = node
            if (error === undefined) resolve()
            else reject(new BrokenInvariant('every node starts', `node ${id} refused: ${error.message}`))
          },
          this.#observer,
        ),
      )
    })
  }

  async startAll(first?: 'initialize'): Promise<void> {
    await Promise.all(this.members.map((id) => this.start(id, first)))
  }

  async stop(id: number, how: 'close' | 'kill'): Promise<void> {
    const machine = this.#machine(id)
    const { node } = machine
    machine.node = undefined
    if (how === 'close' && node !== undefined) await new Promise<void>((resolve) => node.close(resolve))
    // Yield before crashing the simulated process, because this code may still be running inside one of that process's
    // callbacks.
    await sleep(this.#time, 0)
    machine.process.crash()
    await sleep(this.#time, DOWN_MS)
  }

  async stopAll(how: 'close' | 'kill'): Promise<void> {
    await Promise.all(this.members.map((id) => this.stop(id, how)))
  }

  /** The user keys in the durable tables of all members. */
  storedKeys(): string[] {
    const [from, to] = [userRowKey(new Uint8Array(0)), userSpaceEnd]
    return this.members
      .flatMap((id) => this.#machine(id).tables.all)
      .flatMap(({ rows }) => [...rows.scan(from, to, false)].map(({ key }) => text(key.subarray(1))))
  }

  tablesOf(id: number): ReadonlyMap<GroupId, Table> {
    return this.#machine(id).opened
  }

  wipe(id: number): void {
    const { process, tables } = this.#machine(id)
    process.wipeDisk()
    tables.wipe()
  }

  /** Runs a command on the data directory of a stopped node. */
  async offline<Result>(id: number, run: (directory: DataDirectory) => Promise<Result>): Promise<Result> {
    const machine = this.#machine(id)
    const result = await new Promise<Result>((resolve) =>
      machine.process.start((runtime) => resolve(run({ runtime, openTables: tablesOf(machine, runtime) }))),
    )
    await this.stop(id, 'kill')
    return result
  }

  #machine(id: number): Machine {
    const machine = this.#machines.get(id) ?? {
      process: this.#world.spawn(`node ${id}`, { nodeId: nodeId(id) }),
      tables: new DurableTables(),
      opened: new Map(),
      node: undefined,
    }
    this.#machines.set(id, machine)
    return machine
  }
}

const tablesOf =
  ({ tables, opened }: Machine, runtime: Runtime): NodeOptions['openTables'] =>
  (done) => {
    const store = new MemoryTableStore({ runtime, durable: tables, faults: noTableFaults })
    opened.clear()
    done(undefined, {
      open(group, initial) {
        const table = store.open(group, initial)
        opened.set(group, table)
        return table
      },
      close: (closed) => store.close(closed),
    })
  }
