import { encodeKey } from '../../src/blocks/keyspace/key-codec.ts'
import { QUORUM_REPLICAS_GROUP } from '../../src/cluster/node/group/startup/recover.ts'
import { copyOf } from '../../src/cluster/node/replication/quorum/replica-codec.ts'
import { visibleValues } from '../../src/cluster/node/replication/quorum/visible-values.ts'
import { storedRow, userRowKey } from '../../src/cluster/node/state-machine/row.ts'
import { text } from '../../src/foundation/bytes.ts'
import type { SimulatedNodes } from '../../src/proof/operations/simulated-nodes.ts'
import { Backlog, type Write } from './backlog.ts'
import type { Application, SlowWorld } from './slow-world.ts'

const CONCURRENCY = 16
const ID_DIGITS = 8
const TIMEOUT_MS = 60_000

export interface WriterOptions {
  readonly keyspace: string
  /** The keys are written in turn, so further writes grow the log but not the store. */
  readonly keyCount: number
  readonly valueBytes: number
  /** Distinguishes the keys of several writers of one keyspace. */
  readonly prefix?: string
}

/** Writes numbered values to a keyspace, and records which of them were acknowledged. */
export class Writer {
  readonly options: WriterOptions
  readonly writes: Write[] = []
  /** The longest that a write of `keepWriting` has taken. */
  slowestMs = 0
  readonly #world: SlowWorld
  readonly #application: Application
  /** The keys with a write in flight. A second write could overtake it, and leave a lower number as the final value. */
  readonly #busy = new Set<string>()
  #nextId = 0

  constructor(world: SlowWorld, application: Application, options: WriterOptions) {
    this.#world = world
    this.#application = application
    this.options = options
  }

  /** Writes as fast as the cluster allows. */
  async burst(sizeBytes: number): Promise<void> {
    let left = Math.ceil(sizeBytes / this.options.valueBytes)
    const writeSome = async (): Promise<void> => {
      while (left-- > 0) await this.#write()
    }
    await Promise.all(Array.from({ length: CONCURRENCY }, writeSome))
  }

  /** Writes every key once. */
  fill(): Promise<void> {
    return this.burst(this.options.keyCount * this.options.valueBytes)
  }

  /** Writes at a steady rate until the signal aborts. */
  async keepWriting(bytesPerSecond: number, signal: AbortSignal): Promise<void> {
    const world = this.#world
    const timed = async (): Promise<void> => {
      const startMs = world.nowMs
      await this.#write()
      this.slowestMs = Math.max(this.slowestMs, world.nowMs - startMs)
    }
    const started: Promise<void>[] = []
    while (!signal.aborted) {
      started.push(timed())
      await world.sleep((1_000 * this.options.valueBytes) / bytesPerSecond)
    }
    await Promise.all(started)
  }

  /** The writes that are in none of a node's tables. */
  backlogOf(nodes: SimulatedNodes, node: number): Backlog {
    return new Backlog(this.writes, (write) => this.isStored(nodes, node, write))
  }

  isStored(nodes: SimulatedNodes, node: number, write: Write): boolean {
    const key = userRowKey(encodeKey(this.options.keyspace, write.key))
    return [...nodes.tablesOf(node)].some(([group, table]) => {
      const value = table.get(key)
      if (value === undefined) return false
      const row = storedRow({ key, value })
      const values = group === QUORUM_REPLICAS_GROUP ? visibleValues(copyOf(row)) : [row.value]
      // The number follows the opening quote of the JSON string.
      return values.some((bytes) => Number(text(bytes.subarray(1, 1 + ID_DIGITS))) >= write.id)
    })
  }

  async #write(): Promise<void> {
    const { keyspace, keyCount, valueBytes, prefix = '' } = this.options
    const id = this.#nextId++
    const key = `${prefix}${id % keyCount}`
    if (this.#busy.has(key)) return
    this.#busy.add(key)
    const value = String(id).padStart(ID_DIGITS, '0').padEnd(valueBytes, '.')
    try {
      await this.#application.dure.keyspace(keyspace).put(key, value, { timeoutMs: TIMEOUT_MS })
      this.writes.push({ id, key, sizeBytes: valueBytes, acknowledgedAtMs: this.#world.nowMs })
    } catch (error) {
      this.#world.findings.add('liveness', 'every write succeeds', String(error))
    }
    this.#busy.delete(key)
  }
}
