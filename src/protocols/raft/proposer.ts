import { logIndex } from '../../foundation/ids.ts'
import type { Core } from './core.ts'
import type { Entry } from './entry.ts'
import type { LeadershipTransfer } from './leadership-transfer.ts'
import type { MembershipChange } from './membership.ts'
import type { MembershipChanges } from './membership-changes.ts'
import type { Replication } from './replication.ts'

/** Turns proposed commands and membership changes into log entries, or refuses them. */
export class Proposer {
  readonly #core: Core
  readonly #replication: Replication
  readonly #transfer: LeadershipTransfer
  readonly #changes: MembershipChanges

  constructor(
    core: Core,
    replication: Replication,
    transfer: LeadershipTransfer,
    changes: MembershipChanges,
  ) {
    this.#core = core
    this.#replication = replication
    this.#transfer = transfer
    this.#changes = changes
  }

  commands(token: number, commands: readonly Uint8Array[]): void {
    const core = this.#core
    if (!this.#acceptsProposals(token)) return
    if (!this.#replication.hasRoomFor(commands)) {
      core.refuse(token, 'overloaded')
      return
    }
    const firstIndex = core.log.lastIndex + 1
    const { term } = core
    const entries: Entry[] = new Array(commands.length)
    for (let i = 0; i < commands.length; i++) {
      entries[i] = { index: logIndex(firstIndex + i), term, kind: 'command', data: commands[i]! }
    }
    core.emit({ type: 'proposed', token, firstIndex: logIndex(firstIndex), term })
    if (entries.length > 0) this.#replication.append(entries)
  }

  membershipChange(token: number, change: MembershipChange): void {
    const core = this.#core
    if (!this.#acceptsProposals(token)) return
    const entry = this.#changes.propose(change)
    if (typeof entry === 'string') {
      core.refuse(token, entry)
      return
    }
    core.emit({ type: 'proposed', token, firstIndex: entry.index, term: entry.term })
    this.#replication.append([entry])
  }

  #acceptsProposals(token: number): boolean {
    if (this.#core.role !== 'leader') this.#core.refuse(token, 'not-leader')
    else if (this.#transfer.isInProgress) this.#core.refuse(token, 'leader-changing')
    else return true
    return false
  }
}
