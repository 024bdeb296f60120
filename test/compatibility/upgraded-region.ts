import { setTimeout as sleep } from 'node:timers/promises'
import { expect, vi } from 'vitest'
import { PROTOCOL_VERSION_MAX } from '../../src/cluster/wire/protocol-version.ts'
import { Dure } from '../../src/entries/index.ts'
import { keyspaceKinds } from '../../src/proof/operations/keyspace-kinds.ts'
import { Ledger } from '../../src/proof/operations/ledger.ts'
import { nodeTime } from '../../src/runtime/node/node-time.ts'
import { type Region, startRegion } from '../support/clusters/linked-regions.ts'
import { openRelease, PREVIOUS_PROTOCOL_VERSION, previousRelease } from '../support/releases/release.ts'
import { isLong } from '../support/size.ts'
import { eventually, waitMs } from '../support/waiting.ts'

const LOG_SNAPSHOTS = new URL('../support/releases/log-snapshots.ts', import.meta.url).href

/** A keyspace whose writes need only one replica may lose the latest ones with a node. */
const KINDS = keyspaceKinds.filter(({ name, hasSingleReplicaWrites }) =>
  isLong ? hasSingleReplicaWrites !== true : ['strong', 'ring', 'primary-two', 'newest'].includes(name),
)
/** The keyspaces in which an absent node misses more than the log retains. Each has Raft groups of its own. */
const FLOODED = isLong ? ['strong', 'ring', 'primary-two'] : ['strong']
/**
 * Writes of a megabyte each: enough for a flush, and for more than the log and the change feed retain. Today's leader
 * sends a snapshot only if the missed log is larger than all its tables, which hold the feed of each flooded keyspace.
 */
const FLOOD_WRITES = isLong ? 256 : 128
const FILLER = 'x'.repeat(1_000_000)
const PAUSE_MS = isLong ? 1_000 : 200

export type UpgradedRegion = Awaited<ReturnType<typeof startReleased>>

/** Starts a cluster and a client of the previous release. The nodes can then be upgraded one by one. */
export async function startReleased(name: string, nodeCount: number) {
  const { program, load } = openRelease(previousRelease)
  const upgraded = new Set<number>()
  const region = await startRegion(
    name,
    {
      nodeCount,
      programOf: (node) => (upgraded.has(node) ? undefined : program),
    },
    (await load()).open,
  )
  const { cluster } = region
  const uses = (version: number) =>
    eventually(() =>
      Promise.all(cluster.nodes.map(async (node) => (await cluster.status(node)).protocol_version)),
    ).toEqual(cluster.nodes.map(() => version))
  async function start(node: number): Promise<void> {
    await cluster.start(node)
    await eventually(async () => {
      const response = await cluster.fetch(node, '/readyz')
      return { status: response.status, body: await response.text() }
    }).toMatchObject({ status: 200 })
  }
  await uses(PREVIOUS_PROTOCOL_VERSION)
  return {
    ...region,
    /** Starts a node with the version that it had, and waits for `/readyz`. */
    start,
    async startUpgraded(node: number) {
      upgraded.add(node)
      await start(node)
      if (upgraded.size === nodeCount) await uses(PROTOCOL_VERSION_MAX)
    },
  }
}

/** Creates ordinary, split, primary and leaderless keyspaces. */
export async function createKeyspaces({ dure }: Region) {
  const application = { dure, runtime: nodeTime }
  const ledgers = KINDS.map((kind) => new Ledger(kind))
  await Promise.all(KINDS.map((kind) => kind.create?.(application, kind.name)))
  return {
    /** Writes to each keyspace during `change`. Afterwards, each must accept a write, and have all that it acknowledged. */
    async writeDuring(change: () => Promise<void>): Promise<void> {
      const done = new AbortController()
      const load = ledgers.map(async (ledger) => {
        while (!done.signal.aborted) {
          await ledger.attempt(application)
          await sleep(PAUSE_MS)
        }
        await ledger.write(application)
        await ledger.verify(application)
      })
      await Promise.all([change().finally(() => done.abort()), ...load])
    },
  }
}

/**
 * Writes so much that the stopped `node` needs snapshots, and then calls `start`. The node must install them, and have the
 * last write. It needs the keyspaces of `createKeyspaces`.
 */
export async function catchUpBySnapshot(
  { cluster, dure }: Region,
  node: number,
  start: () => Promise<void>,
): Promise<void> {
  const call = { timeoutMs: waitMs }
  for (const name of FLOODED) {
    for (let i = 0; i < FLOOD_WRITES; i++) await dure.keyspace(name).put('flood', FILLER, call)
    await dure.keyspace(name).put('flood', node, call)
  }
  const countSnapshots = () => cluster.logOf(node).split('test: installed a snapshot').length - 1
  const before = countSnapshots()
  // This also removes the hook that replaces today's sources with a bundle, whose marks cannot be imported.
  vi.stubEnv('NODE_OPTIONS', `--import=${LOG_SNAPSHOTS}`)
  await start().finally(() => vi.unstubAllEnvs())
  await vi.waitFor(
    () => expect(countSnapshots() - before, cluster.logs()).toBeGreaterThanOrEqual(FLOODED.length),
    { timeout: 2 * waitMs, interval: 250 },
  )
  await using local = new Dure(await cluster.connect(node, { anyFormat: true }), nodeTime)
  for (const name of FLOODED) {
    const read = () => local.keyspace(name).get('flood', { consistency: 'eventual' })
    await eventually(async () => (await read()).value === node).toEqual(true)
  }
}
