import { BEHIND_MS, Lag } from './lag.ts'

/** A replica asks its leader once it has been in doubt for this long. By then, a partition with one write is idle again. */
const ASK_AFTER_MS = 1_500
const ASK_INTERVAL_MS = 1_000
/** A group that has shown no sign of life for this long has no working leader, so there is nothing to catch up with. */
const LIFELESS_MS = 10_000

/** What a node can see of its replica without sending a message. */
export interface ReplicaView {
  readonly leader: number | undefined
  readonly term: number
  readonly lastIndex: number
  readonly appliedIndex: number
  /** The bytes received of a snapshot that is in progress; otherwise 0. */
  readonly snapshotBytes: number
}

export interface ReplicaSource {
  readonly view: () => ReplicaView
  /** When the replica last had proof that it lacks nothing: it leads, or its leader lists it as idle. */
  readonly provenAtMs: () => number | undefined
  /** Asks the leader for the group's commit index. `answered` is not called if that fails. */
  readonly askLeader: (answered: (commitIndex: number) => void) => void
}

/** What is known of a replica that is behind. */
export interface Shortfall {
  /** 0 if it is not known. */
  readonly count: number
  readonly snapshotBytes?: number
  /** When the replica last made progress. */
  readonly progressMs: number
}

/**
 * Decides whether this node's replica of a Raft group is catching up. The replica's own commit index cannot tell,
 * because the leader caps it at the entries that the replica has. So the replica asks, but only while it changes.
 */
export class OwnReplica {
  readonly #source: ReplicaSource
  readonly #lag: Lag
  /** The view at the last poll. */
  #view: ReplicaView
  /** The view for which the leader has confirmed that nothing is missing. While it lasts, nothing was committed. */
  #settledView: ReplicaView | undefined
  #polledMs: number
  #askedMs = Number.NEGATIVE_INFINITY
  #progressMs: number
  #lifeSignMs: number
  #isAnswered = false

  /** A replica that `isBehind` from the start counts as such until its leader has confirmed otherwise. */
  constructor(source: ReplicaSource, nowMs: number, isBehind: boolean) {
    this.#source = source
    this.#lag = new Lag(isBehind ? Number.NEGATIVE_INFINITY : nowMs)
    this.#lag.judge(nowMs)
    this.#view = source.view()
    this.#polledMs = nowMs
    this.#progressMs = nowMs
    this.#lifeSignMs = nowMs
  }

  /** Whether the replica may lack old writes, even if its group shows no sign of life. */
  isInDoubt(nowMs: number): boolean {
    return this.#lag.isBehind || this.#lag.ageMs(nowMs) > BEHIND_MS
  }

  /** Undefined unless the replica is catching up. A leader that has just returned counts even before the next poll. */
  shortfall(nowMs: number): Shortfall | undefined {
    if (!this.isInDoubt(nowMs)) return undefined
    const view = this.#source.view()
    const wasCatchingUp = this.#lag.isBehind && nowMs - this.#lifeSignMs < LIFELESS_MS
    if (!wasCatchingUp && !this.#showsLife(view, nowMs)) return undefined
    const { appliedIndex, snapshotBytes } = view
    return { count: this.#lag.entriesAfter(appliedIndex), snapshotBytes, progressMs: this.#progressMs }
  }

  poll(nowMs: number): void {
    const view = this.#source.view()
    const showsLife = this.#showsLife(view, nowMs)
    if (showsLife) this.#lifeSignMs = nowMs
    if (!this.#lag.isBehind || this.#hasProgressed(view)) this.#progressMs = nowMs
    if (this.#wasPaused(nowMs) || !isSame(view, this.#settledView)) this.#settledView = undefined
    const provenAtMs = this.#settledView === undefined ? this.#source.provenAtMs() : nowMs
    if (provenAtMs !== undefined) this.#lag.confirm(provenAtMs)
    this.#lag.advanceTo(view.appliedIndex)
    // The replicas of a group that has merely stopped are not behind. Otherwise one outage would make all nodes unready.
    if (showsLife || this.#lag.isBehind) this.#lag.judge(nowMs)
    this.#view = view
    this.#polledMs = nowMs
    this.#isAnswered = false
    if (this.#isQuestionDue(nowMs)) this.#ask(nowMs)
  }

  /** Whether the group may have committed entries since the last poll. */
  #showsLife(view: ReplicaView, nowMs: number): boolean {
    const hasNewLeader = view.leader !== undefined && view.leader !== this.#view.leader
    return this.#isAnswered || hasNewLeader || this.#hasProgressed(view) || this.#wasPaused(nowMs)
  }

  #hasProgressed({ appliedIndex, snapshotBytes }: ReplicaView): boolean {
    return appliedIndex !== this.#view.appliedIndex || snapshotBytes !== this.#view.snapshotBytes
  }

  #wasPaused(nowMs: number): boolean {
    return nowMs - this.#polledMs > BEHIND_MS
  }

  #isQuestionDue(nowMs: number): boolean {
    if (this.#view.leader === undefined) return false
    if (!this.#lag.isBehind && this.#lag.ageMs(nowMs) < ASK_AFTER_MS) return false
    // A leader without a quorum keeps every question until it has one again.
    const isUnheard = this.#askedMs - this.#lifeSignMs > LIFELESS_MS
    return nowMs - this.#askedMs >= (isUnheard ? LIFELESS_MS : ASK_INTERVAL_MS)
  }

  /** Several questions may be open, because on a slow path the answers wait behind the entries. */
  #ask(atMs: number): void {
    const askedView = this.#view
    this.#askedMs = atMs
    this.#source.askLeader((index) => {
      this.#isAnswered = true
      this.#lag.addTarget({ atMs, index })
      if (index <= askedView.appliedIndex && isSame(this.#view, askedView)) this.#settledView = askedView
    })
  }
}

const isSame = (a: ReplicaView, b: ReplicaView | undefined): boolean =>
  b !== undefined &&
  a.leader === b.leader &&
  a.term === b.term &&
  a.lastIndex === b.lastIndex &&
  a.appliedIndex === b.appliedIndex &&
  a.snapshotBytes === b.snapshotBytes
