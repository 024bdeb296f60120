import type { NodeId } from '../../../../foundation/ids.ts'
import { endpoint } from '../../../../runtime/network.ts'
import type { Runtime } from '../../../../runtime/runtime.ts'
import type { Keyspaces } from '../../state-machine/catalog/keyspaces.ts'
import type { Exchanged } from './anti-entropy.ts'
import type { Handoffs } from './handoffs.ts'
import type { Peers } from './peers.ts'
import type { PreferenceLists } from './preference-lists.ts'

/** A peer that was unreachable for this long has missed writes. So has one whose repair lasts this long. */
const BEHIND_MS = 5_000
/** Under load, every repair moves the few rows that are in flight. */
const IN_FLIGHT_ROWS_MAX = 64
/** A peer that stays connected is not waited for once it has been unreachable, or has sent no report, for this long. */
const ABSENT_MS = 10_000
/** Counting hints visits every ring slot. */
const RECOUNT_MS = 1_000
const NEVER = Number.NEGATIVE_INFINITY

interface MissedWritesDependencies {
  readonly runtime: Runtime
  readonly self: NodeId
  readonly keyspaces: Keyspaces
  readonly preferenceLists: PreferenceLists
  readonly peers: Peers
  readonly handoffs: Handoffs
  /** Schedules a repair, unless one is running. */
  readonly repairSoon: () => void
}

/** A replica that lacks writes. `count` is an estimate of the keys, or 0 if there is none yet. */
export interface MissedKeys {
  readonly node: NodeId
  readonly keyspace: string
  readonly count: number
  readonly progressMs: number
}

/** The repairs of one keyspace with one peer. */
interface Pair {
  /** When the last repair began that completed its anti-entropy with the peer. */
  comparedMs: number
  /** When the last repair began that also delivered the hints. */
  deliveredMs: number
  /** When rows last moved between the two. */
  progressMs: number
  /** Set from the first exchange until anti-entropy completes, however many attempts that takes. */
  unfinished?: (Exchanged & { readonly sinceMs: number }) | undefined
  hints?: { readonly count: number; readonly atMs: number }
}

interface KeyspaceRecord {
  readonly pairs: Map<NodeId, Pair>
  readonly knownSinceMs: number
  /** When this node was last away. Undefined once it has compared its rows with every peer since then. */
  awayMs: number | undefined
  inDoubtSinceMs: number
}

/**
 * Decides which replicas of leaderless keyspaces are catching up. There is no log position to compare. A replica has
 * caught up once a repair has completed that began after it was away, and it is behind while a repair takes long to
 * fill it.
 */
export class MissedWrites {
  readonly #dependencies: MissedWritesDependencies
  readonly #records = new Map<string, KeyspaceRecord>()
  readonly #unreachableSinceMs = new Map<NodeId, number>()
  /** When each peer was last seen down, or unreachable for longer than `BEHIND_MS`. */
  readonly #peerAwayMs = new Map<NodeId, number>()
  #own: readonly MissedKeys[] = []
  #ofPeers: readonly MissedKeys[] = []

  constructor(dependencies: MissedWritesDependencies) {
    this.#dependencies = dependencies
  }

  /** This node's replicas that are catching up, as of the last poll. */
  get own(): readonly MissedKeys[] {
    return this.#own
  }

  /** The replicas of other nodes for which this node has rows, as of the last poll. */
  get ofPeers(): readonly MissedKeys[] {
    return this.#ofPeers
  }

  /** `isAway` means that this node has just started, or may be cut off. */
  poll(isAway: boolean, hasReportSince: (peer: NodeId, sinceMs: number) => boolean): void {
    const { keyspaces, repairSoon } = this.#dependencies
    const names = [...keyspaces.all.keys()].filter((name) => !keyspaces.removals.has(name))
    for (const name of this.#records.keys()) if (!names.includes(name)) this.#records.delete(name)
    const nowMs = this.#nowMs
    const others = names.length === 0 ? [] : this.#others
    const present = others.filter((peer) => this.#checkPresence(peer, nowMs))
    // A peer that only this node misses may get its writes from the others.
    const reported = others.filter(
      (peer) => present.includes(peer) || keyspaces.memberHealth.down.includes(peer),
    )
    for (const keyspace of names) {
      const record = this.#recordOf(keyspace)
      if (record.awayMs === undefined) record.inDoubtSinceMs = nowMs
      if (isAway) record.awayMs = nowMs
      const { awayMs } = record
      const unrepaired = present.filter((peer) =>
        awayMs === undefined
          ? this.#wasAway(peer, keyspace)
          : this.#pairOf(keyspace, peer).comparedMs <= awayMs,
      )
      if (isAway) continue
      if (unrepaired.length > 0) repairSoon()
      else if (awayMs !== undefined) {
        const isInformed = nowMs - awayMs > ABSENT_MS || present.every((peer) => hasReportSince(peer, awayMs))
        if (isInformed) record.awayMs = undefined
      }
    }
    this.#own = names.flatMap((keyspace) => this.#ownMissed(keyspace, present) ?? [])
    this.#ofPeers = names.flatMap((keyspace) =>
      reported.flatMap((peer) => this.#owedTo(peer, keyspace) ?? []),
    )
  }

  /** Called for each message of anti-entropy, with the totals of the current attempt. */
  exchanged(keyspace: string, peer: NodeId, totals: Exchanged): void {
    if (totals.pulled + totals.pushed === 0) return
    const pair = this.#pairOf(keyspace, peer)
    const { sinceMs = this.#nowMs, pulled = 0, pushed = 0 } = pair.unfinished ?? {}
    // A new attempt counts from 0 again.
    pair.unfinished = {
      sinceMs,
      pulled: Math.max(pulled, totals.pulled),
      pushed: Math.max(pushed, totals.pushed),
      fraction: totals.fraction,
    }
    pair.progressMs = this.#nowMs
  }

  /** Called for each message of a handoff. */
  handedOff(keyspace: string): void {
    for (const [peer, pair] of this.#recordOf(keyspace).pairs)
      if (!this.#dependencies.peers.isUnreachable(peer)) pair.progressMs = this.#nowMs
  }

  /** Anti-entropy with the peer has completed, in a repair that began at `beganMs`. */
  compared(keyspace: string, peer: NodeId, beganMs: number): void {
    const pair = this.#pairOf(keyspace, peer)
    pair.comparedMs = Math.max(pair.comparedMs, beganMs)
    pair.unfinished = undefined
  }

  /** The peer also has the hints that this node held for it at `beganMs`. */
  delivered(keyspace: string, peer: NodeId, beganMs: number): void {
    const pair = this.#pairOf(keyspace, peer)
    pair.deliveredMs = Math.max(pair.deliveredMs, beganMs)
  }

  /** The nodes with which this one repairs. It has none if it stores no leaderless rows. */
  get #others(): NodeId[] {
    const { self, preferenceLists } = this.#dependencies
    const { members, record } = preferenceLists
    return members.includes(self)
      ? members.filter((node) => node !== self && !record.dead.includes(node))
      : []
  }

  /** Records whether the peer is away, and returns whether a repair with it can be expected. */
  #checkPresence(peer: NodeId, nowMs: number): boolean {
    const { runtime, keyspaces, peers } = this.#dependencies
    if (!peers.isUnreachable(peer)) this.#unreachableSinceMs.delete(peer)
    else if (!this.#unreachableSinceMs.has(peer)) this.#unreachableSinceMs.set(peer, nowMs)
    const unreachableMs = nowMs - (this.#unreachableSinceMs.get(peer) ?? nowMs)
    const isDown = keyspaces.memberHealth.down.includes(peer) || !runtime.network.isReachable(endpoint(peer))
    if (isDown || unreachableMs > BEHIND_MS) this.#peerAwayMs.set(peer, nowMs)
    return !isDown && unreachableMs <= ABSENT_MS
  }

  #ownMissed(keyspace: string, peers: readonly NodeId[]): MissedKeys | undefined {
    const { awayMs, inDoubtSinceMs } = this.#recordOf(keyspace)
    const pairs = peers.map((peer) => this.#pairOf(keyspace, peer))
    if (awayMs === undefined && !pairs.some((pair) => this.#hasBacklog(pair, 'pulled'))) return undefined
    const count = Math.max(0, ...pairs.map((pair) => remaining(pair, 'pulled')))
    const progressMs = Math.max(
      awayMs === undefined ? NEVER : inDoubtSinceMs,
      ...pairs.map((pair) => pair.progressMs),
    )
    return { node: this.#dependencies.self, keyspace, count, progressMs }
  }

  #owedTo(peer: NodeId, keyspace: string): MissedKeys | undefined {
    // To a node that was cut off itself, all others seem to have been away.
    if (this.#recordOf(keyspace).awayMs !== undefined) return undefined
    const pair = this.#pairOf(keyspace, peer)
    if (!this.#wasAway(peer, keyspace) && !this.#hasBacklog(pair, 'pushed')) return undefined
    const count = Math.max(remaining(pair, 'pushed'), this.#hintsFor(peer, keyspace))
    return { node: peer, keyspace, count, progressMs: pair.progressMs }
  }

  /** Whether the peer was away since the last complete repair with it. */
  #wasAway(peer: NodeId, keyspace: string): boolean {
    return (this.#peerAwayMs.get(peer) ?? NEVER) > this.#pairOf(keyspace, peer).deliveredMs
  }

  /** The rows that move to a new owner were not missed, and `rebuild` reports them. */
  #hasBacklog({ unfinished }: Pair, direction: Direction): boolean {
    if (unfinished === undefined || this.#dependencies.preferenceLists.isMoving) return false
    return this.#nowMs - unfinished.sinceMs > BEHIND_MS && unfinished[direction] > IN_FLIGHT_ROWS_MAX
  }

  #hintsFor(peer: NodeId, name: string): number {
    const { keyspaces, handoffs } = this.#dependencies
    const pair = this.#pairOf(name, peer)
    if (pair.hints === undefined || this.#nowMs - pair.hints.atMs >= RECOUNT_MS) {
      const count = handoffs.countIn({ name, copies: keyspaces.all.get(name)!.copies }, peer)
      pair.hints = { count, atMs: this.#nowMs }
    }
    return pair.hints.count
  }

  #recordOf(keyspace: string): KeyspaceRecord {
    const nowMs = this.#nowMs
    if (!this.#records.has(keyspace))
      this.#records.set(keyspace, {
        pairs: new Map(),
        knownSinceMs: nowMs,
        awayMs: undefined,
        inDoubtSinceMs: nowMs,
      })
    return this.#records.get(keyspace)!
  }

  #pairOf(keyspace: string, peer: NodeId): Pair {
    const { pairs, knownSinceMs } = this.#recordOf(keyspace)
    // A peer that was away only before the keyspace existed has missed nothing of it.
    if (!pairs.has(peer))
      pairs.set(peer, { comparedMs: NEVER, deliveredMs: knownSinceMs, progressMs: knownSinceMs })
    return pairs.get(peer)!
  }

  get #nowMs(): number {
    return this.#dependencies.runtime.clock.monotonicMs()
  }
}

type Direction = 'pulled' | 'pushed'

/** Extrapolates from the slots that are done. Keys are spread evenly over the slots. */
function remaining({ unfinished }: Pair, direction: Direction): number {
  if (unfinished === undefined || unfinished.fraction === 0) return 0
  return Math.ceil((unfinished[direction] * (1 - unfinished.fraction)) / unfinished.fraction)
}
