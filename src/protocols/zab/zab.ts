import { unreachable } from '../../foundation/assert.ts'
import type { NodeId } from '../../foundation/ids.ts'
import type { CoreEffect, CoreEvent, LeadershipView, LogCore } from '../core.ts'
import { LeaderElection } from './leader-election.ts'
import type { Proposal, Vote, ZabMessage, ZabSaved } from './message.ts'

export interface ZabOptions {
  readonly self: NodeId
  readonly nodes: readonly NodeId[]
  readonly heartbeatMs: number
  /** The timeout after which an election restarts, randomized on each call. */
  readonly searchMs: () => number
}

type Effect = CoreEffect<ZabMessage, ZabSaved>

/** The state of a leader or prospective leader. */
interface Leading {
  readonly type: 'leading'
  /** The leader's epoch number. It is 0 until a majority has offered to follow this node. */
  epoch: number
  /**
   * Whether a majority has promised this leader's epoch and the initial history is chosen. The leader accepts new
   * values only after that.
   */
  isEstablished: boolean
  /** The nodes that have offered to follow this leader, each with the newest epoch that it had accepted. */
  readonly willing: Map<NodeId, number>
  /** The histories of the nodes that have promised this epoch. */
  readonly promised: Map<NodeId, Pick<ZabSaved, 'current' | 'history'>>
  /** The number of log entries that each follower has acknowledged. */
  readonly has: Map<NodeId, number>
  /**
   * `heard` holds the nodes that have responded since the last heartbeat. `silent` counts the heartbeat rounds in which
   * no majority responded.
   */
  heard: Set<NodeId>
  silent: number
}

type Role =
  | { readonly type: 'searching'; readonly search: LeaderElection }
  | { readonly type: 'following'; readonly leader: NodeId; silent: number }
  | Leading

/** Missed heartbeats before a node is considered failed. */
const MISSED_HEARTBEATS_MAX = 4

/**
 * Implements Zab, ZooKeeper's replication protocol. Each leader has its own epoch, and makes the followers adopt its
 * log (history) before appending new values.
 */
export class Zab implements LogCore<ZabMessage, ZabSaved> {
  readonly #options: ZabOptions
  readonly #others: readonly NodeId[]
  readonly #majority: number
  #saved: ZabSaved
  #role: Role
  #round = 0
  #decided = 0
  #delivered = 0
  /**
   * The prospective leader to which this node promised its newest accepted epoch. It is not persisted, so it is unknown
   * after a crash.
   */
  #promisedTo: NodeId | undefined

  constructor(options: ZabOptions, saved: ZabSaved | undefined) {
    this.#options = options
    this.#others = options.nodes.filter((id) => id !== options.self)
    this.#majority = Math.floor(options.nodes.length / 2) + 1
    this.#saved = saved ?? { accepted: 0, current: 0, history: [] }
    this.#role = { type: 'searching', search: new LeaderElection(0, this.#majority, this.#ownVote) }
  }

  get standing(): LeadershipView {
    return { term: this.#saved.accepted, isLeader: this.#role.type === 'leading' && this.#role.isEstablished }
  }

  propose(value: string): readonly Effect[] {
    const role = this.#role
    const { history } = this.#saved
    if (role.type !== 'leading' || !role.isEstablished || history.some((known) => known.value === value))
      return []
    const { epoch } = role
    const saved = this.#save({ history: [...history, { epoch, value }] })
    const place = history.length
    return [saved, ...this.#toFollowers(role, { type: 'propose', epoch, place, value }), ...this.#count(role)]
  }

  step(event: CoreEvent<ZabMessage>): readonly Effect[] {
    if (event.type === 'started') return this.#startElection()
    if (event.type === 'received') return this.#receive(event.from, event.message)
    switch (this.#role.type) {
      case 'searching':
        return event.timer === 'settle' ? this.#endElection(this.#role.search) : this.#startElection()
      case 'following':
        return event.timer === 'heartbeat' ? this.#waitForLeader(this.#role) : []
      case 'leading':
        return event.timer === 'heartbeat' ? this.#heartbeat(this.#role) : []
      default:
        return unreachable(this.#role)
    }
  }

  #receive(from: NodeId, message: ZabMessage): Effect[] {
    const role = this.#role
    if (message.type === 'vote') return this.#onVote(from, message)
    if (role.type === 'following' && role.leader === from) return this.#onLeaderMessage(role, message)
    return role.type === 'leading' ? this.#onFollowerMessage(role, from, message) : []
  }

  #startElection(round = this.#round + 1): Effect[] {
    this.#round = round
    const search = new LeaderElection(round, this.#majority, this.#ownVote)
    this.#role = { type: 'searching', search }
    const again: Effect = { type: 'timer', timer: 'search', delayMs: this.#options.searchMs() }
    return [...this.#sendVote(search), again, ...this.#scheduleElectionEnd(search)]
  }

  #onVote(from: NodeId, { round, vote, isSettled }: Extract<ZabMessage, { type: 'vote' }>): Effect[] {
    const role = this.#role
    if (role.type !== 'searching') {
      if (isSettled) return []
      const candidate = role.type === 'leading' ? this.#options.self : role.leader
      const settled = { ...this.#ownVote, candidate }
      return [{ type: 'send', to: from, message: { type: 'vote', round, vote: settled, isSettled: true } }]
    }
    if (isSettled) {
      const leader = role.search.onLeaderReport(from, vote.candidate)
      return leader === undefined || leader === this.#options.self ? [] : this.#follow(leader)
    }
    const begun = round > this.#round ? this.#startElection(round) : []
    if (round < this.#round) return []
    const { search } = this.#role as Extract<Role, { type: 'searching' }>
    const told = search.onVote(from, this.#options.self, vote) ? this.#sendVote(search) : []
    return [...begun, ...told, ...this.#scheduleElectionEnd(search)]
  }

  /** Waits briefly before ending the election, because a better candidate may still appear. */
  #scheduleElectionEnd({ isAgreed }: LeaderElection): Effect[] {
    return isAgreed ? [{ type: 'timer', timer: 'settle', delayMs: this.#options.heartbeatMs / 4 }] : []
  }

  #endElection({ isAgreed, vote: { candidate } }: LeaderElection): Effect[] {
    if (!isAgreed) return []
    if (candidate !== this.#options.self) return this.#follow(candidate)
    const leading: Leading = {
      type: 'leading',
      epoch: 0,
      isEstablished: false,
      willing: new Map([[this.#options.self, this.#saved.accepted]]),
      promised: new Map(),
      has: new Map(),
      heard: new Set(),
      silent: 0,
    }
    this.#role = leading
    return [this.#beat(), ...this.#beginEpoch(leading)]
  }

  #follow(leader: NodeId): Effect[] {
    this.#role = { type: 'following', leader, silent: 0 }
    return [this.#askToFollow(leader), this.#beat()]
  }

  #askToFollow(leader: NodeId): Effect {
    return { type: 'send', to: leader, message: { type: 'follow', accepted: this.#saved.accepted } }
  }

  #waitForLeader(role: Extract<Role, { type: 'following' }>): Effect[] {
    if (++role.silent > MISSED_HEARTBEATS_MAX) return this.#startElection()
    return [this.#askToFollow(role.leader), this.#beat()]
  }

  #onLeaderMessage(role: Extract<Role, { type: 'following' }>, message: ZabMessage): Effect[] {
    const { accepted, current, history } = this.#saved
    const answer = (told: ZabMessage): Effect => ({ type: 'send', to: role.leader, message: told })
    switch (message.type) {
      case 'new-epoch': {
        const { epoch } = message
        if (epoch < accepted) return this.#startElection()
        role.silent = 0
        const isNew = epoch > accepted
        if (isNew) this.#promisedTo = role.leader
        const counts = this.#promisedTo === role.leader
        const told = answer({ type: 'epoch-accepted', epoch, counts, current, history })
        return isNew ? [this.#save({ accepted: epoch }), told] : [told]
      }
      case 'new-leader': {
        const { epoch } = message
        if (epoch !== accepted) return []
        role.silent = 0
        // Ignore a stale message: if we already have this epoch's history, adopt the received one only if it is longer.
        const isOld = current === epoch && message.history.length <= history.length
        const saved = isOld ? [] : [this.#save({ current: epoch, history: message.history })]
        return [...saved, answer({ type: 'has', epoch, length: this.#saved.history.length })]
      }
      case 'propose': {
        const { epoch, place, value } = message
        // Ignore an old leader's proposal once this node has accepted a later epoch. The node has reported its log to
        // the new leader, which relies on that log not changing.
        if (epoch !== current || epoch !== accepted || place !== history.length) return []
        const saved = this.#save({ history: [...history, { epoch, value }] })
        return [saved, answer({ type: 'has', epoch, length: place + 1 })]
      }
      case 'decided': {
        if (message.epoch !== current) return []
        role.silent = 0
        return this.#deliver(Math.min(message.count, history.length))
      }
      default:
        return []
    }
  }

  #onFollowerMessage(role: Leading, from: NodeId, message: ZabMessage): Effect[] {
    const { epoch, willing, promised } = role
    switch (message.type) {
      case 'follow': {
        role.heard.add(from)
        willing.set(from, message.accepted)
        if (epoch === 0) return this.#beginEpoch(role)
        // The follower has already promised a later epoch than ours, so it cannot follow us. Start a new election,
        // which will produce an epoch above both.
        if (message.accepted > epoch) return this.#startElection()
        // Do not announce the epoch to a follower that has already joined it. If that follower lags, a heartbeat
        // updates it.
        if (role.has.has(from)) return []
        return [{ type: 'send', to: from, message: { type: 'new-epoch', epoch } }]
      }
      case 'epoch-accepted': {
        if (message.epoch !== epoch) return []
        role.heard.add(from)
        const { current, history, counts } = message
        if (role.isEstablished) return this.#bringUpToDate(role, from)
        if (counts) promised.set(from, { current, history })
        return this.#takeOver(role)
      }
      case 'has': {
        if (message.epoch !== epoch) return []
        role.heard.add(from)
        role.has.set(from, Math.max(message.length, role.has.get(from) ?? 0))
        return this.#count(role)
      }
      default:
        return []
    }
  }

  /**
   * Phase 1 (discovery): once a majority offers to follow, chooses an epoch higher than any that they have promised.
   */
  #beginEpoch(role: Leading): Effect[] {
    if (role.willing.size < this.#majority) return []
    const epoch = Math.max(...role.willing.values()) + 1
    role.epoch = epoch
    this.#promisedTo = this.#options.self
    const { current, history } = this.#saved
    role.promised.set(this.#options.self, { current, history })
    const asked = [...role.willing.keys()].filter((id) => id !== this.#options.self)
    return [
      this.#save({ accepted: epoch }),
      ...asked.map((to): Effect => ({ type: 'send', to, message: { type: 'new-epoch', epoch } })),
      ...this.#takeOver(role),
    ]
  }

  /**
   * Phase 2 (synchronization): once a majority has promised the epoch, adopts the newest of their histories and sends
   * it to the followers.
   */
  #takeOver(role: Leading): Effect[] {
    const { epoch, promised } = role
    if (promised.size < this.#majority || role.isEstablished) return []
    const newest = [...promised.values()].reduce((best, other) => (isNewer(other, best) ? other : best))
    role.isEstablished = true
    const saved = this.#save({ current: epoch, history: newest.history })
    const followers = [...promised.keys()].filter((id) => id !== this.#options.self)
    return [saved, ...followers.flatMap((id) => this.#bringUpToDate(role, id)), ...this.#count(role)]
  }

  #bringUpToDate({ epoch }: Leading, to: NodeId): Effect[] {
    return [{ type: 'send', to, message: { type: 'new-leader', epoch, history: this.#saved.history } }]
  }

  /** Commits the log entries that a majority has acknowledged, and notifies the followers. */
  #count(role: Leading): Effect[] {
    if (!role.isEstablished) return []
    const lengths = [this.#saved.history.length, ...role.has.values()].sort((left, right) => right - left)
    const count = lengths[this.#majority - 1] ?? 0
    if (count <= this.#decided) return []
    return [
      ...this.#deliver(count),
      ...this.#toFollowers(role, { type: 'decided', epoch: role.epoch, count }),
    ]
  }

  #heartbeat(role: Leading): Effect[] {
    role.silent = role.heard.size + 1 >= this.#majority ? 0 : role.silent + 1
    role.heard = new Set()
    if (role.silent > MISSED_HEARTBEATS_MAX) return this.#startElection()
    const { epoch } = role
    const lagging = [...role.has].filter(([, length]) => length < this.#saved.history.length)
    return [
      this.#beat(),
      ...this.#toFollowers(role, { type: 'decided', epoch, count: this.#decided }),
      ...lagging.flatMap(([id]) => this.#bringUpToDate(role, id)),
    ]
  }

  #deliver(count: number): Effect[] {
    this.#decided = Math.max(this.#decided, count)
    const told: Effect[] = []
    for (; this.#delivered < this.#decided; this.#delivered++) {
      told.push({
        type: 'decided',
        place: this.#delivered,
        value: this.#saved.history[this.#delivered]!.value,
      })
    }
    return told
  }

  get #ownVote(): Vote {
    const { current, history } = this.#saved
    return {
      candidate: this.#options.self,
      current,
      lastEpoch: history.at(-1)?.epoch ?? 0,
      length: history.length,
    }
  }

  #sendVote({ round, vote }: LeaderElection): Effect[] {
    return this.#others.map((to) => ({
      type: 'send',
      to,
      message: { type: 'vote', round, vote, isSettled: false },
    }))
  }

  #toFollowers({ has }: Leading, message: ZabMessage): Effect[] {
    return [...has.keys()].map((to) => ({ type: 'send', to, message }))
  }

  #beat(): Effect {
    return { type: 'timer', timer: 'heartbeat', delayMs: this.#options.heartbeatMs }
  }

  #save(changed: Partial<ZabSaved>): Effect {
    this.#saved = { ...this.#saved, ...changed }
    return { type: 'save', saved: this.#saved }
  }
}

function isNewer(
  left: { readonly current: number; readonly history: readonly Proposal[] },
  right: { readonly current: number; readonly history: readonly Proposal[] },
): boolean {
  if (left.current !== right.current) return left.current > right.current
  const [one, other] = [left, right].map(({ history }) => history.at(-1)?.epoch ?? 0) as [number, number]
  return one === other ? left.history.length > right.history.length : one > other
}
