import { DureError } from '../../../../foundation/errors.ts'
import { errorResponse } from '../../../client/error-response.ts'
import { decodeCommand } from '../../../wire/command/codec.ts'
import type { Command } from '../../../wire/command/command.ts'
import { checkCommand } from '../../../wire/command/validate-command.ts'
import { appendRefusal, refusalOf, refuseElsewhere } from '../../state-machine/owned-key-range.ts'
import type { GroupParts } from '../group-dependencies.ts'
import type { OpenRequest } from './open-requests.ts'
import type { Proposals } from './proposals.ts'
import type { SnapshotReads } from './snapshot-reads.ts'

/** What a command from outside passes before a leader proposes it. */
export class Admission {
  readonly #parts: GroupParts
  readonly #proposals: Proposals
  readonly #snapshotReads: SnapshotReads

  constructor(parts: GroupParts, proposals: Proposals, snapshotReads: SnapshotReads) {
    this.#parts = parts
    this.#proposals = proposals
    this.#snapshotReads = snapshotReads
  }

  admit(bytes: Uint8Array, request: OpenRequest): void {
    const { open, shareLeases } = this.#parts
    let command: Command | undefined
    try {
      command = this.#check(bytes)
    } catch (error) {
      if (!(error instanceof DureError)) throw error
      const { code, message, retryable, retryAfterMs = 0 } = error
      return open.finish(request, errorResponse(code, message, { retryable, retryAfterMs }))
    }
    if (command === undefined) this.#gather(bytes, request)
    else
      shareLeases(command, request, (own) =>
        this.#snapshotReads.whenResumed(command, () => this.#gather(bytes, own)),
      )
  }

  /** Returns the command where partitions may have a say in it. */
  #check(bytes: Uint8Array): Command | undefined {
    const { stateMachine, table, storage, budget } = this.#parts
    if (
      table.unflushedBytes >= storage.unflushedBytesMax ||
      (stateMachine.ownedRange.isPartition && budget.isFull)
    ) {
      const message = 'the table has fallen behind the log: slow down'
      throw new DureError('overloaded', message, { retryable: true, retryAfterMs: 250 })
    }
    checkCommand(bytes, stateMachine.protocolVersion)
    const { ownedRange } = stateMachine
    if (!ownedRange.isDivided) return undefined
    const command = decodeCommand(bytes)
    refuseElsewhere(refusalOf(ownedRange, command) ?? appendRefusal(ownedRange, command))
    return ownedRange.isPartition || this.#parts.id === 0 ? command : undefined
  }

  #gather(bytes: Uint8Array, request: OpenRequest): void {
    // It has waited beyond its deadline, and was told that nothing happened.
    if (!this.#parts.open.isOpen(request)) return
    this.#proposals.gather(bytes, request)
    this.#parts.wake()
  }
}
