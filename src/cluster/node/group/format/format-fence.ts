import {
  formatError,
  STORE_FORMAT,
  type StoredFormat,
  UNNUMBERED_FORMAT,
} from '../../../../ports/key-value/store-format.ts'
import type { Raft } from '../../../../protocols/raft/raft.ts'
import { errorResponse } from '../../../client/error-response.ts'
import type { Table } from '../../../storage/table/table.ts'
import { isSetFormat } from '../../../wire/command/codec.ts'
import type { ErrorResponse } from '../../../wire/envelope/envelope.ts'

interface FormatFenceDependencies {
  readonly raft: Pick<Raft, 'role' | 'leader' | 'lastIndex' | 'entriesAfter'>
  readonly table: Pick<Table, 'position'>
  readonly stateMachine: { readonly storeFormat: StoredFormat }
  readonly addressOf: (node: NonNullable<Raft['leader']>) => string
}

/**
 * Decides whether the system group serves a client of a given format. The leader checks each write again when it queues
 * the write, and queues none behind a `set-format` that it has not applied. So no write of an older client follows that
 * command in the log, whichever node the client is connected to.
 */
export class FormatFence {
  readonly #dependencies: FormatFenceDependencies
  #isQueued = false
  /** An index at or after the last `set-format` in this leader's log. */
  #awaitedIndex = 0

  constructor(dependencies: FormatFenceDependencies) {
    this.#dependencies = dependencies
  }

  /** Called when this node becomes the leader. */
  start(): void {
    const { raft, table } = this.#dependencies
    const isInLog = raft
      .entriesAfter(table.position)
      .some(({ kind, data }) => kind === 'command' && isSetFormat(data))
    this.#awaitedIndex = isInLog ? raft.lastIndex : 0
  }

  /** Called for each command that the leader queues. */
  queued(command: Uint8Array): void {
    this.#isQueued ||= isSetFormat(command)
  }

  /** Called after the queued commands were proposed. */
  proposed(): void {
    if (this.#isQueued) this.#awaitedIndex = this.#dependencies.raft.lastIndex
    this.#isQueued = false
  }

  /** Returns undefined if a client of this format may use the store. */
  refusal(clientFormat: number): ErrorResponse | undefined {
    const { raft, table, stateMachine, addressOf } = this.#dependencies
    const stored = stateMachine.storeFormat
    // A format never decreases, so even a node that lags is right about this.
    if (stored.format > clientFormat) return outdatedClient(stored, clientFormat)
    if (raft.role === 'leader' && (this.#isQueued || table.position.index < this.#awaitedIndex)) {
      const message = 'the format of the cluster is changing: try again in a moment'
      return errorResponse('unavailable', message, { retryable: true })
    }
    if (stored.format === clientFormat && !stored.isMigrating) return undefined
    const { code, message } = mismatch(stored, clientFormat)
    // A follower may not have seen the end of the migration yet, so it refers the client to the leader.
    if (raft.role === 'leader') return errorResponse(code, message)
    const { leader } = raft
    const where = leader !== undefined && { leader, leaderAddress: addressOf(leader) }
    return errorResponse(code, message, { retryable: true, ...where })
  }
}

function outdatedClient({ format }: StoredFormat, clientFormat: number): ErrorResponse {
  const message = `the cluster has format ${format}, but this release of Dure uses format ${clientFormat}: upgrade Dure`
  // Clients of the unnumbered format keep retrying after any other code.
  return errorResponse(clientFormat === UNNUMBERED_FORMAT ? 'unsupported' : 'data-directory', message)
}

function mismatch(stored: StoredFormat, clientFormat: number): Pick<ErrorResponse, 'code' | 'message'> {
  if (clientFormat <= STORE_FORMAT) return formatError('the cluster', stored)
  const message = `the cluster has format ${stored.format}, but this release of Dure uses format ${clientFormat}: upgrade the nodes, stop the applications, take a backup, and run dure migrate`
  return { code: 'data-directory', message }
}
