import { type BlockContext, sleep } from '../../../src/blocks/core/block-context.ts'
import { Monitor } from '../../../src/blocks/core/monitor.ts'
import { recordingLogger } from '../../../src/blocks/core/testing/recording-logger.ts'
import { Keyspace } from '../../../src/blocks/keyspace/keyspace.ts'
import type { LinkProgress } from '../../../src/blocks/link/link-progress.ts'
import { type Link, linkKey } from '../../../src/blocks/link/link-rows.ts'
import { replicateChanges } from '../../../src/blocks/link/replicate-changes.ts'
import type { LinkedStore } from '../../../src/blocks/link/tagged-row.ts'
import { Client } from '../../../src/cluster/client/client.ts'
import { ClientStore } from '../../../src/cluster/client/client-store.ts'
import { remoteGuarantees } from '../../../src/cluster/client/remote/connect-remote.ts'
import { RemoteTransport } from '../../../src/cluster/client/remote/remote-transport.ts'
import { noTableFaults } from '../../../src/cluster/storage/table/memory/table-faults.ts'
import { utf8 } from '../../../src/foundation/bytes.ts'
import { DureError } from '../../../src/foundation/errors.ts'
import type { Transaction } from '../../../src/ports/key-value/key-value-store.ts'
import { SimulatedCluster } from '../../../src/proof/simulation/simulated-cluster.ts'
import { Simulation } from '../../../src/runtime/simulated/simulation.ts'

export const KEYSPACE = 'catalogue'
const COMMIT_KEYS = 100
const POLL_MS = 50
const TIMEOUT_MS = 10_000

type Region = BlockContext & { readonly store: ClientStore; readonly items: Keyspace<unknown> }

/** Two simulated clusters of one node each, and a sender from `eu` to `us` that a test can stop and start. */
export class SimulatedLink {
  readonly eu: Region
  readonly us: Region
  /** The network from `eu` to `us`. */
  readonly path = { roundTripMs: 0, bytesPerSecond: Number.POSITIVE_INFINITY, isCut: false }
  /** What has been sent on the path. */
  readonly traffic = { requests: 0, keysRead: 0, bytes: 0 }
  readonly logger = recordingLogger()
  /** The last report. Like the stored state of a link, it outlives its sender. */
  progress: LinkProgress | undefined
  readonly #world: Simulation
  #pathFreeAtMs = 0

  constructor(world: Simulation) {
    this.#world = world
    this.eu = startRegion(world, 0)
    this.us = startRegion(world, 1)
  }

  get nowMs(): number {
    return this.eu.runtime.clock.wallMs()
  }

  get lagMs(): number {
    return this.nowMs - (this.progress?.waitingSinceMs ?? this.nowMs)
  }

  /** Stores the link in both clusters, which then stamp the writes of its keyspace. */
  async create(keyspace = KEYSPACE): Promise<void> {
    for (const [{ store }, own, other] of [
      [this.eu, 'eu', 'us'],
      [this.us, 'us', 'eu'],
    ] as const) {
      const link: Link = {
        keyspace,
        own,
        other,
        addresses: [],
        conflicts: 'newest',
        isStampedFromStart: true,
      }
      await store.put(linkKey(link), utf8(JSON.stringify(link)))
    }
  }

  /** Starts a sender, and returns a function that stops it. A new `generation` compares all keys. */
  start({ keyspace = KEYSPACE, generation = undefined as string | undefined } = {}): () => Promise<void> {
    const ending = new AbortController()
    const side = { keyspace, isPreferred: false, isStampedFromStart: true }
    const running = replicateChanges({
      runtime: this.eu.runtime,
      monitor: new Monitor(this.logger),
      from: { ...side, name: 'eu', store: this.eu.store },
      to: { ...side, name: 'us', store: this.#remoteStore() },
      generation,
      signal: ending.signal,
      onProgress: (progress) => (this.progress = progress),
    })
    return () => {
      ending.abort()
      return running
    }
  }

  sleep(delayMs: number): Promise<void> {
    return sleep(this.eu.runtime, delayMs)
  }

  /** Returns how long it took until the condition held. */
  async until(holds: () => boolean | Promise<boolean>, withinMs = 120_000): Promise<number> {
    const startMs = this.#world.nowMs
    while (!(await holds())) {
      if (this.#world.nowMs - startMs > withinMs) throw new Error(`not true after ${withinMs} ms: ${holds}`)
      await this.sleep(POLL_MS)
    }
    return this.#world.nowMs - startMs
  }

  /** Waits until the sender has reported no lag, and has stored its position. */
  async caughtUp(): Promise<void> {
    await this.sleep(1_500)
    await this.until(() => this.progress !== undefined && this.progress.waitingSinceMs === undefined, 600_000)
    await this.sleep(2_500)
  }

  /** Writes a key in `eu`, and returns how long it takes to arrive. */
  async arrivalMs(key: string): Promise<number> {
    await this.eu.items.put(key, 1)
    return this.until(() => this.hasArrived(key))
  }

  async hasArrived(key: string): Promise<boolean> {
    return (await this.us.items.get(key)).exists
  }

  /** Writes more to another keyspace of `eu` than its change feed retains. */
  async turnFeedOver(): Promise<void> {
    const value = new Uint8Array(1 << 20)
    for (let i = 0; i < 34; i++) await this.eu.store.put(utf8('documents\0draft'), value)
  }

  #remoteStore(): LinkedStore {
    const { store } = this.us
    return {
      getMany: async (keys) => {
        this.traffic.keysRead += keys.length
        await this.#cross(0)
        return store.getMany(keys)
      },
      commit: (transaction) => this.#cross(sizeOf(transaction)).then(() => store.commit(transaction)),
      range: (range, options) => after(this.#cross(0), store.range(range, options)),
    }
  }

  async #cross(sizeBytes: number): Promise<void> {
    const { path, traffic } = this
    if (path.isCut) throw new DureError('unavailable', 'the path is cut')
    traffic.requests++
    traffic.bytes += sizeBytes
    const { nowMs } = this.#world
    this.#pathFreeAtMs = Math.max(this.#pathFreeAtMs, nowMs) + (1_000 * sizeBytes) / path.bytesPerSecond
    const delayMs = this.#pathFreeAtMs - nowMs + path.roundTripMs
    await this.sleep(Math.min(delayMs, TIMEOUT_MS))
    if (delayMs > TIMEOUT_MS) throw new DureError('timeout', 'the path is congested')
  }
}

export async function withSimulatedLink(test: (link: SimulatedLink) => Promise<void>): Promise<void> {
  const world = new Simulation({ seed: 1 })
  let isOver = false
  const running = test(new SimulatedLink(world))
  const end = () => (isOver = true)
  running.then(end, end)
  if (!(await world.runAwaiting(() => isOver, { withinMs: 3_600_000 })))
    throw new Error('the test did not finish within an hour of virtual time')
  await running
}

export const itemKey = (at: number): string => `item-${String(at).padStart(6, '0')}`

interface FillOptions {
  readonly value?: unknown
  readonly ttlMs?: number
  /** Appended to each key. */
  readonly suffix?: string
}

export async function fill(
  { items }: Region,
  count: number,
  { suffix = '', ...put }: FillOptions = {},
): Promise<void> {
  for (let from = 0; from < count; from += COMMIT_KEYS) {
    const keys = Array.from(
      { length: Math.min(COMMIT_KEYS, count - from) },
      (_, at) => itemKey(from + at) + suffix,
    )
    await items.commit({ operations: keys.map((key) => ({ kind: 'put', key, value: 1, ...put })) })
  }
}

export async function countOf({ items }: Region): Promise<number> {
  let count = 0
  for await (const _ of items.list()) count++
  return count
}

function startRegion(world: Simulation, idsAfter: number): Region {
  const plan = { nodeCount: 1, raft: {}, storage: {}, tableFaults: noTableFaults, idsAfter }
  const cluster = new SimulatedCluster(world, plan, [])
  cluster.start()
  let region: Region | undefined
  world.spawn(`client ${idsAfter}`).startNow((runtime) => {
    const client = new Client(runtime, new RemoteTransport(runtime, cluster.addresses))
    const store = new ClientStore(runtime, client, remoteGuarantees)
    region = { runtime, store, items: new Keyspace(store, KEYSPACE) }
  })
  return region!
}

const sizeOf = ({ operations }: Transaction): number =>
  operations.reduce((sum, operation) => sum + ('value' in operation ? operation.value.length : 0), 0)

async function* after<Row>(delay: Promise<void>, rows: AsyncIterable<Row>): AsyncIterable<Row> {
  await delay
  yield* rows
}
