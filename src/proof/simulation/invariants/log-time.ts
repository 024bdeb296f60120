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
   * The clock's upper bound when the entries up to each index were proposed. Holds unsynced entries, oldest
   * first.
   */
  readonly proposals: { readonly lastIndex: number; readonly mostMs: number }[]
}

/**
 * Log time advances only while a node leads. A leader starts from its applied time, and between two commands
 * adds no more than the time that passed. Clock jumps have no effect.
 */
export class LogTime implements Invariant {
  readonly name = 'log time advances no faster than real time'
  readonly #nowMs: () => number
  /** The highest log time applied on any node. */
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

  /** This is the first hook that sees proposed entries. */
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
