import { readLogTime } from '../../../cluster/wire/command/log-time.ts'
import type { GroupId, NodeId } from '../../../foundation/ids.ts'
import type { HardState } from '../../../protocols/raft/effect.ts'
import type { Entry } from '../../../protocols/raft/entry.ts'
import type { Raft } from '../../../protocols/raft/raft.ts'
import { BrokenInvariant, type Invariant } from './invariant.ts'

/** The maximum rate of a fast clock, relative to true time. */
const RATE_MAX = 1.003
/** The tolerance for rounding, because the timestamps of entries are whole milliseconds. */
const ROUNDING_MS = 1

interface Reign {
  readonly term: number
  lastIndex: number
  /** The upper bound of the leader's log clock at the simulated time `atMs`. */
  mostMs: number
  atMs: number
  /**
   * For entries that the leader has proposed but not yet synced, oldest first: the highest timestamp (`mostMs`) that
   * the entries up to `lastIndex` may carry.
   */
  readonly proposals: { readonly lastIndex: number; readonly mostMs: number }[]
}

/**
 * Checks log time, the replicated clock that leaders stamp on commands. Log time must stand still while there is no
 * leader: a new leader continues from the timestamp of the last applied entry. Between two commands, log time must not
 * advance by more than the real time that passed, even if the wall clock jumps.
 */
export class LogTime implements Invariant {
  readonly name = 'log time advances no faster than real time'
  readonly #nowMs: () => number
  /** Returns the highest timestamp of any log entry that some node has applied. */
  readonly #appliedMs: () => number
  readonly #reigns = new Map<NodeId, Reign>()

  constructor(nowMs: () => number, appliedMs: () => number) {
    this.#nowMs = nowMs
    this.#appliedMs = appliedMs
  }

  stepped(node: NodeId, group: GroupId, { role, term, lastIndex }: Raft): void {
    if (role !== 'leader' || group !== 0) return
    const nowMs = this.#nowMs()
    const appliedMs = this.#appliedMs()
    const reign = this.#reigns.get(node)
    if (reign?.term !== term) {
      const proposals = [{ lastIndex, mostMs: appliedMs }]
      this.#reigns.set(node, { term, lastIndex, mostMs: appliedMs, atMs: nowMs, proposals })
      return
    }
    reign.mostMs = Math.max(reign.mostMs + (nowMs - reign.atMs) * RATE_MAX, appliedMs)
    reign.atMs = nowMs
    if (lastIndex === reign.lastIndex) return
    reign.lastIndex = lastIndex
    reign.proposals.push({ lastIndex, mostMs: reign.mostMs })
  }

  /**
   * Checks the timestamps of a leader's new entries. This happens when they are persisted, because no earlier hook sees
   * their contents.
   */
  persisted(
    node: NodeId,
    group: GroupId,
    _hardState: HardState | undefined,
    entries: readonly Entry[],
  ): void {
    const reign = this.#reigns.get(node)
    if (reign === undefined || group !== 0) return
    const { proposals, term } = reign
    for (const entry of entries) {
      if (entry.term !== term || entry.kind !== 'command') continue
      while (proposals.length > 0 && proposals[0]!.lastIndex < entry.index) proposals.shift()
      const mostMs = (proposals[0]?.mostMs ?? Number.POSITIVE_INFINITY) + ROUNDING_MS
      const logTimeMs = readLogTime(entry.data)
      if (logTimeMs <= mostMs) continue
      const message = `leader ${node} stamped ${logTimeMs} ms on entry ${entry.index}, and no more than ${mostMs} can have passed`
      throw new BrokenInvariant(this.name, message)
    }
  }
}
