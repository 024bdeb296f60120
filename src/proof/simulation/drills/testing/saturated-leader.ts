import { calmFaults, type Drill } from './drill.ts'
import { putRequest } from './put-request.ts'

const BOUND_BYTES = 16 << 10
const WRITE_BYTES = 1 << 10
/**
 * The interval between writes. Without faults a write commits within a few intervals, so few writes are uncommitted at
 * a time.
 */
const WRITE_EVERY_MS = 2
/**
 * The number of writes to send. Together they are three times the leader's limit on uncommitted bytes (`BOUND_BYTES`).
 */
const WRITES = 48

/**
 * Tests backpressure. A partitioned leader keeps receiving writes, and accepts them for a while because it is unaware
 * of the partition. Once it reaches its limit on uncommitted bytes, it must reject writes as `overloaded`. Rejected
 * writes have certainly not taken effect.
 */
export const saturatedLeader: Drill = {
  name: 'a cut-off leader does not take all that it gets',
  fault: 'partition',
  faults: calmFaults,
  // The election timeout is long enough that the partitioned leader does not step down before all writes are sent.
  raft: { electionTimeoutMs: 600, heartbeatIntervalMs: 100, uncommittedBytesMax: BOUND_BYTES },
  run({ world, cluster, isCalm, leader, require, ...stage }) {
    world.run({ untilMs: world.nowMs + 1_000 })
    const old = leader()
    const { raft } = old.node!.groups[0]!
    world.note(`${old.process.name} is cut off from its peers`)
    if (!isCalm) {
      for (const { process } of cluster.nodes)
        if (process !== old.process) world.network.cut(old.process, process)
    }
    let slowedDown = 0
    for (let i = 0; i < WRITES; i++) {
      old.node!.request(putRequest('saturated', new Uint8Array(WRITE_BYTES)), 10_000, (response) => {
        if (response.status === 'error' && response.code === 'overloaded') slowedDown++
      })
      world.run({ untilMs: world.nowMs + WRITE_EVERY_MS })
    }
    require(raft.role ===
      'leader', `${old.process.name} is no longer the leader, so the drill is inconclusive`)
    const isBounded = slowedDown > 0 === !isCalm
    require(isBounded, `${slowedDown} of ${WRITES} writes were rejected by backpressure`)
    world.note('mended')
    world.network.heal()
    const before = stage.acknowledged()
    const serves = world.runUntil(() => stage.acknowledged() > before, { withinMs: 10_000 })
    require(serves, 'requests are no longer served')
  },
}
