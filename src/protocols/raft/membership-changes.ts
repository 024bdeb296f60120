import { assert } from '../../foundation/assert.ts'
import { logIndex } from '../../foundation/ids.ts'
import { mark } from '../../foundation/marks.ts'
import { changeMembership, isJoint, MembershipProblem } from './confchange/changer.ts'
import { decodeMembershipChange, encodeMembershipChange } from './confchange/membership-codec.ts'
import type { Core } from './core.ts'
import type { Entry } from './entry.ts'
import type { MembershipChange } from './membership.ts'

/** The membership change that ends a joint configuration, which is a change with no steps. */
const LEAVE: MembershipChange = { transition: 'auto', steps: [] }

/**
 * Raft membership changes (dissertation, chapter 4). A change takes effect on a node when the node applies it, that is,
 * passes its committed entry to the state machine. Three rules make that safe:
 *
 * - A leader accepts a change only after applying both the previous change and the first entry of its own term. So
 *   changes never overlap, even across leaders.
 * - A node that has a change in its log knows that the previous change is committed, because it received and persisted
 *   the leader's commit index together with the entry.
 * - No node campaigns while it has a committed change that it has not applied. So any two memberships in use at the
 *   same time are at most one change apart, and their majorities overlap.
 */
export class MembershipChanges {
  readonly #core: Core
  /**
   * The leader accepts no further membership change until the entry at this index has been passed to the state machine.
   */
  #pendingIndex = 0

  constructor(core: Core) {
    this.#core = core
  }

  /** Called on becoming leader. `index` is the first entry of the new term. */
  startLeading(index: number): void {
    this.#pendingIndex = index
    if (isJoint(this.#core.membership)) mark('raft/elected-in-joint-membership')
  }

  get isBusy(): boolean {
    return this.#pendingIndex > this.#core.appliedIndex
  }

  /** The entry to append for a change, or why the change is rejected. */
  propose(change: MembershipChange): Entry | 'membership-busy' | 'membership-invalid' {
    if (this.isBusy) {
      mark('raft/membership-change-held-back')
      return 'membership-busy'
    }
    if (changeMembership(this.#core.membership, change) instanceof MembershipProblem)
      return 'membership-invalid'
    return this.#entry(change)
  }

  /**
   * Returns the log entry that ends the current joint configuration, if that configuration has `autoLeave` set and no
   * change is pending. This also finishes a change that a previous leader began.
   */
  autoLeave(): Entry | undefined {
    const { membership } = this.#core
    if (!membership.autoLeave || !isJoint(membership) || this.isBusy) return undefined
    mark('raft/joint-left-automatically')
    return this.#entry(LEAVE)
  }

  takeEffect(entry: Entry): void {
    const next = changeMembership(this.#core.membership, decodeMembershipChange(entry.data))
    assert(!(next instanceof MembershipProblem), 'a change that was committed makes sense')
    this.#core.membership = next
    this.#core.emit({ type: 'membership', membership: next, index: entry.index })
  }

  #entry(change: MembershipChange): Entry {
    const index = logIndex(this.#core.log.lastIndex + 1)
    this.#pendingIndex = index
    return { index, term: this.#core.term, kind: 'membership', data: encodeMembershipChange(change) }
  }
}
