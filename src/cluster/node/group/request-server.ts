import { unreachable } from '../../../foundation/assert.ts'
import { type LogIndex, logIndex } from '../../../foundation/ids.ts'
import { mark } from '../../../foundation/marks.ts'
import { errorResponse } from '../../client/error-response.ts'
import type { Request, Response } from '../../wire/envelope/envelope.ts'
import type { CursorPosition, FeedPosition } from '../../wire/envelope/feed-position.ts'
import type { OpenRequest } from '../routing/open-requests.ts'
import type { FormatFence } from './format/format-fence.ts'
import type { GroupDependencies } from './group-dependencies.ts'
import type { Housekeeping } from './housekeeping.ts'
import type { MemberRequests } from './members/member-requests.ts'
import { Admission } from './requests/admission.ts'
import { type Proposals, refusal } from './requests/proposals.ts'
import { RangeSnapshots } from './requests/range-snapshots.ts'
import type { Reads } from './requests/reads.ts'
import type { SnapshotReads } from './requests/snapshot-reads.ts'
import { TableReads } from './requests/table-reads.ts'

/** The timeout for asking the leader where its change feed ends. */
const END_MS_MAX = 2_000

/** The parts of a `Group` that complete requests as the Raft core makes progress. */
interface GroupParts {
  readonly proposals: Proposals
  readonly formatFence: FormatFence
  readonly reads: Reads
  readonly snapshotReads: SnapshotReads
  readonly memberRequests: MemberRequests
  readonly housekeeping: Housekeeping
  readonly logTimeMs: () => number
  readonly lastVisibleIndex: () => LogIndex
}

/** Decides for each request to a group whether to answer it from the table, queue it for the Raft core, or forward it. */
export class RequestServer {
  readonly #dependencies: GroupDependencies
  readonly #group: GroupParts
  readonly #admission: Admission
  readonly #ranges: RangeSnapshots
  readonly #tableReads: TableReads

  constructor(dependencies: GroupDependencies, group: GroupParts) {
    const { runtime, table, stateMachine, open, searches } = dependencies
    this.#dependencies = dependencies
    this.#group = group
    this.#admission = new Admission(dependencies, group.proposals, group.snapshotReads, group.formatFence)
    this.#ranges = new RangeSnapshots(runtime)
    this.#tableReads = new TableReads(table, stateMachine, this.#ranges, open, group.logTimeMs, searches)
  }

  serve(request: Request, hops: number, timeoutMs: number, open: OpenRequest): void {
    if (this.#tableReads.afterSeal(request, open)) return
    switch (request.kind) {
      case 'command':
        if (this.#mustForward(request, hops, timeoutMs, open)) return
        return this.#admission.admit(request.command, open)
      case 'get':
        if (this.#tableReads.getIfFresh(request, open)) return
        if (this.#mustForward(request, hops, timeoutMs, open)) return
        this.#group.reads.enqueue(open, () => this.#tableReads.get(request.key, open))
        return this.#dependencies.wake()
      case 'range':
      case 'get-many':
        // A later page of a range read whose snapshot is held here is served without confirming leadership again.
        if (request.consistency === 'eventual' || this.#ranges.find(request.snapshot) !== undefined) {
          return this.#tableReads.page(request, open)
        }
        if (this.#mustForward(request, hops, timeoutMs, open)) return
        this.#group.reads.enqueue(open, () => this.#tableReads.page(request, open))
        return this.#dependencies.wake()
      case 'cursor':
        if (this.#mustForward(request, hops, timeoutMs, open)) return
        this.#group.reads.enqueue(open, () =>
          this.#tableReads.respond(open, () => ({ status: 'cursor', position: this.#now })),
        )
        return this.#dependencies.wake()
      case 'keyspace':
        if (this.#mustForward(request, hops, timeoutMs, open)) return
        this.#group.reads.enqueue(open, () =>
          this.#tableReads.respond(open, () => this.#group.snapshotReads.respond(request.changes)),
        )
        return this.#dependencies.wake()
      case 'watch': {
        const message = 'a watch cannot be forwarded: open it on the node that serves it'
        return this.#dependencies.open.finish(open, errorResponse('protocol', message))
      }
      case 'end-range':
        if (
          this.#ranges.find(request.snapshot) === undefined &&
          this.#mustForward(request, hops, timeoutMs, open)
        ) {
          return
        }
        this.#ranges.release(request.snapshot)
        return this.#dependencies.open.finish(open, { status: 'done' })
      case 'member':
        if (this.#mustForward(request, hops, timeoutMs, open)) return
        return this.#group.memberRequests.serve(request, open)
      case 'checksum-report':
        if (this.#mustForward(request, hops, timeoutMs, open)) return
        return this.#group.housekeeping.reportChecksum(request, open)
      case 'status':
      case 'probe':
      case 'get-each':
      case 'replica':
      case 'backup':
        return this.#dependencies.open.finish(
          open,
          errorResponse('protocol', `ask the node for '${request.kind}'`),
        )
      default:
        return unreachable(request)
    }
  }

  holdsViewOf(request: Request): boolean {
    return 'snapshot' in request && this.#ranges.find(request.snapshot) !== undefined
  }

  leaderAddress(): string {
    const { leader } = this.#dependencies.raft
    return leader === undefined ? '' : this.#dependencies.addressOf(leader)
  }

  close(): void {
    this.#tableReads.close()
    this.#ranges.close()
  }

  #mustForward(request: Request, hops: number, timeoutMs: number, open: OpenRequest): boolean {
    const { raft } = this.#dependencies
    if (raft.role === 'leader') return false
    if (hops === 0 && raft.leader !== undefined) {
      mark('node/forwarded')
      this.#dependencies.router.forward(raft.leader, this.#dependencies.id, request, timeoutMs, open)
      this.#dependencies.wake()
      return true
    }
    this.#dependencies.open.finish(open, refusal('not-leader', raft.leader, this.leaderAddress()))
    return true
  }

  /** The feed position after all applied entries. */
  get #now(): CursorPosition {
    return {
      history: this.#dependencies.history,
      index: logIndex(this.#group.lastVisibleIndex() + 1),
      ordinal: 0,
    }
  }

  /** Finds the end of the feed with a strong read, which is forwarded if another node leads. */
  findEnd(found: (end: FeedPosition | undefined) => void): void {
    const reply = (response: Response): void =>
      found(response.status === 'cursor' ? response.position : undefined)
    this.serve({ kind: 'cursor' }, 0, END_MS_MAX, this.#dependencies.open.add(reply, END_MS_MAX))
  }
}
