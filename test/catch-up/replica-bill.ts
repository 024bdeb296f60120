import type { NodeObserver } from '../../src/cluster/node/dispatcher/node-observer.ts'
import type { EmbeddedNode } from '../../src/cluster/node/host/node.ts'
import type { GroupId } from '../../src/foundation/ids.ts'
import type { Message } from '../../src/protocols/raft/message.ts'
import type { Findings } from './findings.ts'
import type { Limits } from './limits.ts'

/** Counts the snapshots that are sent to one node. */
export class SnapshotTally implements NodeObserver {
  /** Including the chunks that were sent again. */
  #sentBytes = 0
  #distinctBytes = 0
  #to: number | undefined
  readonly #chunks = new Set<string>()
  /** The log indexes of each group's snapshots. */
  readonly #snapshots = new Map<GroupId, Set<number>>()

  /** Starts to count. Earlier snapshots, as during the fastest writes of the setup, are not part of the catch-up. */
  begin(to: number): void {
    this.#to = to
  }

  get groups(): readonly GroupId[] {
    return [...this.#snapshots.keys()]
  }

  sent(group: GroupId, message: Message): void {
    if (message.type !== 'snapshot-chunk' || message.to !== this.#to) return
    const { meta, chunk, bytes } = message
    this.#snapshots.set(group, (this.#snapshots.get(group) ?? new Set<number>()).add(meta.index))
    this.#sentBytes += bytes.length
    const name = `${group} ${meta.index} ${chunk}`
    if (!this.#chunks.has(name)) this.#distinctBytes += bytes.length
    this.#chunks.add(name)
  }

  check(findings: Findings): void {
    for (const { size } of this.#snapshots.values())
      findings.atMost('bill', 'a replica gets one snapshot', size, 1)
    findings.atMost('bill', 'each chunk is sent about once', this.#sentBytes, 1.25 * this.#distinctBytes)
  }
}

/** The log entries and recent changes that a node holds in memory, over all its groups. */
export function historyBytes({ groups, primaries }: EmbeddedNode): number {
  return [...groups, ...primaries.groups.all].reduce(
    (sum, { raft, stateMachine }) => sum + raft.logBytes + stateMachine.feed.heldBytes,
    0,
  )
}

/** What `historyBytes` may reach, however many groups there are and however far a replica is behind. */
export function historyBytesMax(limits: Limits, hasFurtherGroups: boolean): number {
  const log = limits.flushLogBytesMax + 4 * limits.logKeepBytes
  const system = log + limits.stateMachine.feed.bytesMax
  return hasFurtherGroups ? system + 2 * log + limits.feedsBytesMax : system
}
