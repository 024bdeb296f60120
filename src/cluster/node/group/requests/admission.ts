import { DureError } from '../../../../foundation/errors.ts'
import { STORE_FORMAT } from '../../../../ports/key-value/store-format.ts'
import { errorResponse } from '../../../client/error-response.ts'
import { decodeCommand, isSetFormat } from '../../../wire/command/codec.ts'
import type { Command, CommandOperation, SetFormatCommand } from '../../../wire/command/command.ts'
import { checkCommand } from '../../../wire/command/validate-command.ts'
import { addsData } from '../../options/disk-guard.ts'
import type { OpenRequest } from '../../routing/open-requests.ts'
import { appendRefusal, refusalOf, refuseElsewhere } from '../../state-machine/catalog/owned-key-range.ts'
import type { FormatFence } from '../format/format-fence.ts'
import type { GroupDependencies } from '../group-dependencies.ts'
import type { Proposals } from './proposals.ts'
import type { SnapshotReads } from './snapshot-reads.ts'

/** The smallest full chunk of a blob. Smaller blobs count as ordinary data. */
const CHUNK_BYTES_MIN = 64 << 10

/** The checks that an external command must pass before the leader proposes it. */
export class Admission {
  readonly #dependencies: GroupDependencies
  readonly #proposals: Proposals
  readonly #snapshotReads: SnapshotReads
  readonly #formatFence: FormatFence

  constructor(
    dependencies: GroupDependencies,
    proposals: Proposals,
    snapshotReads: SnapshotReads,
    formatFence: FormatFence,
  ) {
    this.#formatFence = formatFence
    this.#dependencies = dependencies
    this.#proposals = proposals
    this.#snapshotReads = snapshotReads
  }

  admit(bytes: Uint8Array, request: OpenRequest): void {
    const { open, shareLeases } = this.#dependencies
    let command: Command | undefined
    try {
      command = this.#check(bytes)
    } catch (error) {
      if (!(error instanceof DureError)) throw error
      const { code, message, retryable, retryAfterMs = 0 } = error
      return open.finish(request, errorResponse(code, message, { retryable, retryAfterMs }))
    }
    if (command === undefined) this.#enqueue(bytes, request, request.clientFormat)
    else
      shareLeases(command, request, (own) =>
        this.#snapshotReads.whenResumed(command, () => this.#enqueue(bytes, own, request.clientFormat)),
      )
  }

  /**
   * Throws if the leader must refuse the command. Returns the decoded command if the cluster has partitions and this
   * group is one of them or the system group; otherwise undefined.
   */
  #check(bytes: Uint8Array): Command | undefined {
    const { stateMachine, table, storage, budget } = this.#dependencies
    if (table.unflushedBytes >= storage.unflushedBytesMax || budget?.isFull === true) {
      const message = 'the table has fallen behind the log: slow down'
      throw new DureError('overloaded', message, { retryable: true, retryAfterMs: 250 })
    }
    checkCommand(bytes, stateMachine.protocolVersion)
    if (isSetFormat(bytes)) checkFormat(decodeCommand(bytes) as SetFormatCommand)
    this.#checkDiskSpace(bytes)
    const { ownedRange } = stateMachine
    if (!ownedRange.isDivided) return undefined
    const command = decodeCommand(bytes)
    refuseElsewhere(refusalOf(ownedRange, command) ?? appendRefusal(ownedRange, command))
    return ownedRange.isPartition || this.#dependencies.id === 0 ? command : undefined
  }

  #checkDiskSpace(bytes: Uint8Array): void {
    const { diskGuard, raft } = this.#dependencies
    // The command is decoded only if a disk is nearly full.
    const operations = (): readonly CommandOperation[] => {
      const command = decodeCommand(bytes)
      return command.kind === 'commit' ? command.operations : []
    }
    if (bytes.length >= CHUNK_BYTES_MIN) diskGuard.checkBlobs(operations)
    const { voters } = raft.membership
    const refusal = diskGuard.refusal(voters, (voters.length >> 1) + 1)
    if (refusal !== undefined && addsData(operations())) throw refusal
  }

  #enqueue(bytes: Uint8Array, request: OpenRequest, clientFormat: number | undefined): void {
    const { id, open } = this.#dependencies
    // Drop the command if its request timed out while it was waiting, because the client was told that it failed.
    if (!open.isOpen(request)) return
    const refusal =
      id === 0 && clientFormat !== undefined ? this.#formatFence.refusal(clientFormat) : undefined
    if (refusal !== undefined) return open.finish(request, refusal)
    this.#formatFence.queued(bytes)
    this.#proposals.enqueue(bytes, request)
    this.#dependencies.wake()
  }
}

/** A format that the nodes do not know would stop each of them as it applies the command. */
function checkFormat({ format }: SetFormatCommand): void {
  if (format === STORE_FORMAT) return
  throw new DureError(
    'invalid',
    `asked to migrate to format ${format}, but the nodes use format ${STORE_FORMAT}: run dure migrate with the release that the nodes run`,
  )
}
