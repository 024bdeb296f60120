import { unreachable } from '../../foundation/assert.ts'
import type { NodeId } from '../../foundation/ids.ts'
import type { CoreEffect, CoreEvent, LeadershipView, LogCore } from '../core.ts'
import { DecidedLog } from '../decided-log.ts'
import {
  type Certificate,
  emptyValue,
  type PbftMessage,
  type PbftSaved,
  type Phase,
  type Proposal,
  type Signature,
  type Signatures,
  statementOf,
  statementOfChange,
  type ViewChange,
} from './message.ts'
import { Quorum, requiredBy } from './quorum.ts'
import { Votes } from './votes.ts'

export interface PbftOptions {
  readonly self: NodeId
  readonly nodes: readonly NodeId[]
  readonly signatures: Signatures
  /** How long a request may take before a view change starts. Doubles after each view change that makes no progress. */
  readonly viewChangeTimeoutMs: number
  /** The interval for retransmitting unanswered messages. */
  readonly retransmitMs: number
}

type Effect = CoreEffect<PbftMessage, PbftSaved>

/** Practical Byzantine fault tolerance: agrees on a log while fewer than a third of the nodes are Byzantine. */
export class Pbft implements LogCore<PbftMessage, PbftSaved> {
  readonly #options: PbftOptions
  readonly #quorum: Quorum
  readonly #others: readonly NodeId[]
  readonly #log = new DecidedLog<Certificate>()
  readonly #decided = new Set<string>()
  /** Client values that are not decided yet. */
  readonly #pending = new Set<string>()
  readonly #votes = new Votes()
  /** The latest view change that each node has requested. */
  readonly #changes = new Map<NodeId, ViewChange>()
  readonly #prepared: Map<number, Certificate>
  /** The values that this node has voted for in this view. */
  #accepted: Map<number, string>
  /**
   * The values, by log position, that this view's primary must propose again because earlier views may have decided
   * them.
   */
  #required: Map<number, string>
  #view: number
  /** Whether a view change is in progress: the node has left the previous view, and the new one has not started yet. */
  #isChanging: boolean
  #newView: Extract<PbftMessage, { type: 'new-view' }> | undefined
  /** The position after the last decided one. */
  #end = 0
  #timeoutFactor = 1
  #isWaiting = false

  constructor(options: PbftOptions, saved: PbftSaved | undefined) {
    this.#options = options
    this.#quorum = new Quorum(options.nodes, options.signatures)
    this.#others = options.nodes.filter((id) => id !== options.self)
    this.#view = saved?.view ?? 0
    this.#isChanging = saved?.isChanging ?? false
    this.#required = new Map(saved?.required)
    this.#accepted = new Map(saved?.accepted)
    this.#prepared = new Map(saved?.prepared.map((certificate) => [certificate.place, certificate]))
  }

  get standing(): LeadershipView {
    return {
      term: this.#view,
      isLeader: !this.#isChanging && this.#quorum.primaryOf(this.#view) === this.#options.self,
    }
  }

  propose(value: string): readonly Effect[] {
    if (this.#decided.has(value)) return []
    this.#pending.add(value)
    return [...this.#wait(), ...this.#proposePending()]
  }

  step(event: CoreEvent<PbftMessage>): readonly Effect[] {
    switch (event.type) {
      case 'started':
        return [...(this.#isChanging ? this.#onViewChange(this.#ownViewChange()) : []), ...this.#retransmit()]
      case 'received':
        return this.#receive(event.from, event.message)
      case 'timeout':
        if (event.timer === 'repeat') return this.#retransmit()
        return this.#isWaiting ? this.#startViewChange(this.#view + 1) : []
    }
  }

  #receive(from: NodeId, message: PbftMessage): Effect[] {
    switch (message.type) {
      case 'propose':
        return this.#onProposal(from, message)
      case 'prepare':
      case 'commit':
        return this.#count(message.type, message, from, message.signature)
      case 'view-change':
        return this.#onViewChange(message.change)
      case 'new-view':
        if (message.view < this.#view || (message.view === this.#view && !this.#isChanging)) return []
        return this.#quorum.isValidNewView(message.view, message.changes) ? this.#enterView(message) : []
      case 'ask': {
        const decided = this.#log.from(message.next, CATCH_UP_ENTRIES_MAX).map(({ entry }): PbftMessage => {
          return { type: 'decided', certificate: entry }
        })
        const newView = this.#newView
        const answers = newView !== undefined && newView.view > message.view ? [newView, ...decided] : decided
        return answers.map((answer) => ({ type: 'send', to: from, message: answer }))
      }
      case 'decided':
        return this.#quorum.isCertified('commit', message.certificate) ? this.#learn(message.certificate) : []
      default:
        return unreachable(message)
    }
  }

  // Normal operation within one view.

  #proposePending(): Effect[] {
    const { self } = this.#options
    if (this.#isChanging || this.#quorum.primaryOf(this.#view) !== self) return []
    const proposed = new Set(this.#accepted.values())
    let place = Math.max(
      this.#log.next,
      this.#required.size,
      ...[...this.#accepted.keys()].map((at) => at + 1),
    )
    return [...this.#pending]
      .filter((value) => !proposed.has(value))
      .flatMap((value) => this.#sendProposal({ view: this.#view, place: place++, value }))
  }

  #sendProposal(proposal: Proposal): Effect[] {
    const signature = this.#sign('prepare', proposal)
    this.#accepted.set(proposal.place, proposal.value)
    return [
      this.#save(),
      ...this.#toOthers({ type: 'propose', ...proposal, signature }),
      ...this.#count('prepare', proposal, this.#options.self, signature),
    ]
  }

  #onProposal(from: NodeId, message: Proposal & { readonly signature: Signature }): Effect[] {
    const { view, place, value, signature } = message
    if (view !== this.#view || this.#isChanging || from !== this.#quorum.primaryOf(view)) return []
    const proposal = { view, place, value }
    if (!this.#isSigned('prepare', proposal, from, signature)) return []
    // Ignore a proposal too far past the decided prefix. A Byzantine primary could otherwise leave a gap in the log
    // that is too large to fill.
    if (place >= this.#log.next + POSITIONS_AHEAD_MAX) return []
    // Vote at most once per log position, and only for the value that a view change requires there, if any. A Byzantine
    // primary could send proposals that break either rule.
    if ((this.#required.get(place) ?? value) !== value || this.#accepted.has(place)) return []
    this.#accepted.set(place, value)
    const own = this.#sign('prepare', proposal)
    return [
      this.#save(),
      ...this.#toOthers({ type: 'prepare', ...proposal, signature: own }),
      ...this.#count('prepare', proposal, from, signature),
      ...this.#count('prepare', proposal, this.#options.self, own),
    ]
  }

  #count(phase: Phase, { view, place, value }: Proposal, voter: NodeId, signature: Signature): Effect[] {
    const proposal = { view, place, value }
    if (view !== this.#view || this.#isChanging || !this.#isSigned(phase, proposal, voter, signature))
      return []
    const count = this.#votes.add(phase, proposal, voter, signature)
    if (count < this.#quorum.size) return []
    if (phase === 'commit') return this.#learn(this.#votes.certificate('commit', proposal))
    const isNew = this.#prepared.get(place)?.view !== view
    if (!isNew || this.#accepted.get(place) !== value) return []
    this.#prepared.set(place, this.#votes.certificate('prepare', proposal))
    const own = this.#sign('commit', proposal)
    return [
      this.#save(),
      ...this.#toOthers({ type: 'commit', ...proposal, signature: own }),
      ...this.#count('commit', proposal, this.#options.self, own),
    ]
  }

  #learn(certificate: Certificate): Effect[] {
    const { place, value } = certificate
    if (this.#log.at(place) !== undefined) return []
    this.#end = Math.max(this.#end, place + 1)
    this.#decided.add(value)
    this.#pending.delete(value)
    this.#timeoutFactor = 1
    this.#isWaiting = false
    return [...this.#log.learn(place, certificate), ...this.#wait()]
  }

  // View changes.

  #startViewChange(view: number): Effect[] {
    this.#view = view
    this.#isChanging = true
    this.#timeoutFactor = Math.min(2 * this.#timeoutFactor, TIMEOUT_FACTOR_MAX)
    this.#isWaiting = false
    const change = this.#ownViewChange()
    return [this.#save(), ...this.#toOthers({ type: 'view-change', change }), ...this.#onViewChange(change)]
  }

  #ownViewChange(): ViewChange {
    const asked = { view: this.#view, prepared: [...this.#prepared.values()] }
    const signature = this.#options.signatures.sign(statementOfChange(asked))
    return { ...asked, node: this.#options.self, signature }
  }

  #onViewChange(change: ViewChange): Effect[] {
    const known = this.#changes.get(change.node)
    if ((known !== undefined && known.view > change.view) || !this.#quorum.isValidChange(change)) return []
    this.#changes.set(change.node, change)
    const later = [...this.#changes.values()].filter(({ view }) => view > this.#view)
    // If f + 1 nodes have asked for a later view, at least one of them is honest, so join their view change.
    if (later.length >= this.#quorum.weakQuorumSize)
      return this.#startViewChange(Math.min(...later.map(({ view }) => view)))
    const changes = [...this.#changes.values()].filter(({ view }) => view === this.#view)
    const isPrimary = this.#quorum.primaryOf(this.#view) === this.#options.self
    if (!this.#isChanging || !isPrimary || changes.length < this.#quorum.size) return this.#wait()
    const message = { type: 'new-view', view: this.#view, changes } as const
    return [...this.#toOthers(message), ...this.#enterView(message)]
  }

  #enterView(message: Extract<PbftMessage, { type: 'new-view' }>): Effect[] {
    this.#view = message.view
    this.#isChanging = false
    this.#newView = message
    this.#required = requiredBy(message.changes, emptyValue)
    this.#accepted = new Map()
    this.#votes.clear()
    this.#isWaiting = false
    const isPrimary = this.#quorum.primaryOf(this.#view) === this.#options.self
    const again = isPrimary ? [...this.#required] : []
    return [
      this.#save(),
      ...again.flatMap(([place, value]) => this.#sendProposal({ view: this.#view, place, value })),
      ...this.#proposePending(),
      ...this.#wait(),
    ]
  }

  // Recovery of lost messages.

  /** Retransmits what others may have missed, and requests what this node has missed. */
  #retransmit(): Effect[] {
    const { self, retransmitMs } = this.#options
    const begun = this.#isChanging ? this.#view - 1 : this.#view
    const said: PbftMessage[] = [{ type: 'ask', next: this.#log.next, view: begun }]
    if (this.#isChanging) said.push({ type: 'view-change', change: this.#ownViewChange() })
    const isPrimary = this.#quorum.primaryOf(this.#view) === self
    for (const [place, value] of this.#isChanging ? [] : this.#accepted) {
      if (this.#log.at(place) !== undefined) continue
      const proposal = { view: this.#view, place, value }
      said.push({
        type: isPrimary ? 'propose' : 'prepare',
        ...proposal,
        signature: this.#sign('prepare', proposal),
      })
      if (this.#prepared.get(place)?.view === this.#view) {
        said.push({ type: 'commit', ...proposal, signature: this.#sign('commit', proposal) })
      }
    }
    return [
      ...said.flatMap((message) => this.#toOthers(message)),
      { type: 'timer', timer: 'repeat', delayMs: retransmitMs },
    ]
  }

  /** Starts the view change timer if progress is expected. */
  #wait(): Effect[] {
    const hasGap = this.#log.next < this.#end
    if (this.#isWaiting || !(this.#pending.size > 0 || hasGap || this.#isChanging)) return []
    // During a view change, start the timer only after a quorum has joined (PBFT paper, section 4.5.2). Otherwise a
    // lone node would time out repeatedly, and run several views ahead of the nodes that need its vote.
    const along = [...this.#changes.values()].filter(({ view }) => view >= this.#view)
    if (this.#isChanging && along.length < this.#quorum.size) return []
    this.#isWaiting = true
    return [
      { type: 'timer', timer: 'patience', delayMs: this.#timeoutFactor * this.#options.viewChangeTimeoutMs },
    ]
  }

  #sign(phase: Phase, proposal: Proposal): Signature {
    return this.#options.signatures.sign(statementOf(phase, proposal))
  }

  #isSigned(phase: Phase, proposal: Proposal, signer: NodeId, signature: Signature): boolean {
    return this.#options.signatures.isValid(signer, statementOf(phase, proposal), signature)
  }

  #save(): Effect {
    return {
      type: 'save',
      saved: {
        view: this.#view,
        isChanging: this.#isChanging,
        required: [...this.#required],
        accepted: [...this.#accepted],
        prepared: [...this.#prepared.values()],
      },
    }
  }

  #toOthers(message: PbftMessage): Effect[] {
    return this.#others.map((to) => ({ type: 'send', to, message }))
  }
}

/** Maximum number of decisions sent to a lagging node at once. */
const CATCH_UP_ENTRIES_MAX = 100
const TIMEOUT_FACTOR_MAX = 16
/** How far past the decided prefix a proposal may be: the high water mark of section 4.2. */
const POSITIONS_AHEAD_MAX = 1_000
