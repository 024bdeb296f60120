import { beforeAll, expect, test } from 'vitest'
import { Client } from '../../../cluster/client/client.ts'
import { RemoteTransport } from '../../../cluster/client/remote/remote-transport.ts'
import { utf8 } from '../../../foundation/bytes.ts'
import { overSeeds } from './testing/over-seeds.ts'
import type { ScenarioCluster } from './testing/scenario-cluster.ts'
import { describeSeeds, testSeeds } from './testing/test-seeds.ts'

// Run only one random seed by default, because this test is much slower than the other scenarios.
const seeds = testSeeds(process.env.DURE_SEED, [1])
beforeAll(() => console.log(describeSeeds(seeds)))

const GROUPS = 64
/** The idle group, which receives a few values at the start and none later. */
const IDLE = 62
/** A group with one unreachable follower, whose node is still running. */
const WITH_DEAD_FOLLOWER = 63
const DEAD_AT = 3
const IDLE_WRITES = 3
const VALUE_BYTES = 1_000
/** The size of the idle group's values. They fit within `logKeepBytes`, so that group's log is never compacted. */
const IDLE_VALUE_BYTES = 100
const KEYS = 8
const EVERY_MS = 25

const raft = { electionTimeoutMs: 2_000, heartbeatIntervalMs: 400 }
const storage = {
  segmentBytes: 32 << 10,
  flushBytesMax: 2 << 10,
  flushIntervalMs: 500,
  logKeepBytes: 1 << 10,
}
/**
 * The maximum size of the log entries that all groups together still need. Each group keeps up to `logKeepBytes` of
 * flushed entries, and up to `flushBytesMax` of unflushed ones.
 */
const LIVE_BYTES_MAX = GROUPS * (storage.logKeepBytes + storage.flushBytesMax)
const LOG_BYTES_MAX = 2 * LIVE_BYTES_MAX + 8 * storage.segmentBytes

test('64 groups share one log: an idle group and a dead follower do not make it grow', () => {
  overSeeds(seeds, { nodes: 3, groupCount: GROUPS, raft, storage }, (cluster) => {
    cluster.messages.lose(
      (from, to, group) => group === WITH_DEAD_FOLLOWER && (from === DEAD_AT || (to as number) === DEAD_AT),
    )
    // Start a writer for every group but the system group (0), which the final history check covers.
    const writers = Array.from({ length: GROUPS - 1 }, (_, i) => startWriter(cluster, i + 1))
    cluster.until('the idle group has had its writes', () => writers[IDLE - 1]!.written === IDLE_WRITES)

    let most = 0
    const sample = (): void => {
      for (const id of cluster.ids) most = Math.max(most, cluster.node(id).status.log_bytes)
    }
    const writtenBytes = () => writers.reduce((sum, { written }) => sum + written, 0) * VALUE_BYTES
    while (writtenBytes() < 3 * LOG_BYTES_MAX) {
      cluster.run(100)
      sample()
    }
    // Check that the idle group still has its earliest entries. The write-ahead log that all groups share must have
    // copied them to a newer segment before deleting its old segments.
    for (const id of cluster.ids) {
      expect(cluster.group(id, IDLE).raft.base.index).toBe(0)
      expect(cluster.group(id, IDLE).raft.lastIndex).toBeGreaterThan(IDLE_WRITES)
    }
    expect(most).toBeLessThanOrEqual(LOG_BYTES_MAX)
    expect(cluster.group(nodeOf(cluster, DEAD_AT), WITH_DEAD_FOLLOWER).appliedIndex, 'it heard nothing').toBe(
      0,
    )

    // Check that entries copied to a newer log segment survive a restart.
    for (const writer of writers) writer.stop()
    cluster.messages.lose(undefined)
    cluster.restartAll()
    cluster.until('all are back', () => cluster.ids.every((id) => cluster.isUp(id)))
    cluster.until('every group has come to the same state', () => isSame(cluster))
    for (const id of cluster.ids) {
      expect(cluster.group(id, IDLE).raft.lastIndex).toBeGreaterThan(IDLE_WRITES)
      expect(cluster.group(id, IDLE).stateMachine.get(utf8('key 1')).exists).toBe(true)
      expect(cluster.node(id).status.log_bytes).toBeLessThanOrEqual(LOG_BYTES_MAX)
    }
  })
})

const nodeOf = (cluster: ScenarioCluster, id: number) => cluster.ids[id - 1]!

function isSame(cluster: ScenarioCluster): boolean {
  for (let group = 0; group < GROUPS; group++) {
    const applied = cluster.ids.map((id) => cluster.group(id, group).appliedIndex)
    const last = Math.max(...cluster.ids.map((id) => cluster.group(id, group).raft.commitIndex))
    if (applied.some((index) => index !== last)) return false
  }
  return true
}

interface Writer {
  written: number
  stop(): void
}

/** Writes the same few keys of one group again and again. */
function startWriter(cluster: ScenarioCluster, group: number): Writer {
  let isStopped = false
  const writer: Writer = { written: 0, stop: () => (isStopped = true) }
  const value = new Uint8Array(group === IDLE ? IDLE_VALUE_BYTES : VALUE_BYTES)
  cluster.world.spawn(`writer ${group}`, { promises: false }).start((runtime) => {
    const transport = new RemoteTransport(runtime, cluster.addresses, { pinned: true, group })
    const client = new Client(runtime, transport)
    const write = (): void => {
      if (isStopped || (group === IDLE && writer.written === IDLE_WRITES)) return
      const key = utf8(`key ${1 + (writer.written % KEYS)}`)
      client.commit({ operations: [{ kind: 'put', key, value }] }, 5_000, (error) => {
        if (error === undefined) writer.written++
        runtime.timer(EVERY_MS, write)
      })
    }
    write()
  })
  return writer
}
