import { DureError } from '../../../../foundation/errors.ts'
import { sealKey } from '../../../../protocols/partitions/seal.ts'
import { errorResponse } from '../../../client/error-response.ts'
import type { Table } from '../../../storage/table/table.ts'
import { decodeCommand } from '../../../wire/command/codec.ts'
import type { Request, Response } from '../../../wire/envelope/envelope.ts'
import { isTooLong } from '../../../wire/envelope/search-codec.ts'
import type { OpenRequest, OpenRequests } from '../../routing/open-requests.ts'
import { refuseElsewhere } from '../../state-machine/catalog/owned-key-range.ts'
import { storedRow } from '../../state-machine/row.ts'
import type { StateMachine } from '../../state-machine/state-machine.ts'
import { type PagedRequest, servePage } from './range.ts'
import type { RangeSnapshots } from './range-snapshots.ts'
import { type SearchQueue, WAITING_SLICES_MAX } from './search-queue.ts'

/** Serves reads from the current state of a group's table. */
export class TableReads {
  readonly #table: Table
  readonly #stateMachine: StateMachine
  readonly #ranges: RangeSnapshots
  readonly #open: OpenRequests
  readonly #logTimeMs: () => number
  readonly #searches: SearchQueue
  #isClosed = false

  constructor(
    table: Table,
    stateMachine: StateMachine,
    ranges: RangeSnapshots,
    open: OpenRequests,
    logTimeMs: () => number,
    searches: SearchQueue,
  ) {
    this.#table = table
    this.#stateMachine = stateMachine
    this.#ranges = ranges
    this.#open = open
    this.#logTimeMs = logTimeMs
    this.#searches = searches
  }

  close(): void {
    this.#isClosed = true
  }

  /**
   * Serves a request if the partition is sealed (frozen for a split), and returns whether it did. A sealed partition's
   * state never changes, so any replica can report the result of an earlier write, or where a key has moved.
   */
  afterSeal(request: Request, open: OpenRequest): boolean {
    if (!this.#stateMachine.ownedRange.isSealed) return false
    switch (request.kind) {
      case 'command':
        this.respond(open, () => ({
          status: 'command',
          result: this.#stateMachine.respondWhenSealed(decodeCommand(request.command)),
        }))
        return true
      case 'get':
        this.get(request.key, open)
        return true
      case 'keyspace':
        this.#open.finish(open, errorResponse('unsupported', this.#stateMachine.ownedRange.refusal(sealKey)!))
        return true
      case 'range':
      case 'get-many':
        if (request.snapshot !== 0) return false
        this.page(request, open)
        return true
      default:
        return false
    }
  }

  /**
   * Serves an eventual read from this replica, if the replica has the version that the reader requires. Returns whether
   * it did.
   */
  getIfFresh(
    { key, consistency, requirements }: Extract<Request, { kind: 'get' }>,
    open: OpenRequest,
  ): boolean {
    if (consistency !== 'eventual') return false
    const isFresh =
      requirements === undefined || (requirements.read <= 1 && this.#versionOf(key) >= requirements.after)
    if (isFresh) this.get(key, open)
    return isFresh
  }

  /**
   * The version of a key on this replica. A corrupt row counts as version 0, so that a read that requires a newer
   * version goes to the leader, which may have an intact row.
   */
  #versionOf(key: Uint8Array): number {
    try {
      return this.#stateMachine.get(key).version
    } catch (error) {
      if (error instanceof DureError) return 0
      throw error
    }
  }

  get(key: Uint8Array, open: OpenRequest): void {
    this.respond(open, () => {
      refuseElsewhere(this.#stateMachine.ownedRange.refusal(key))
      const { value, version } = this.#stateMachine.get(key)
      return { status: 'value', value, version }
    })
  }

  /** A search waits for its turn. A strong read stays linearizable, because it then sees an even later state. */
  page(request: PagedRequest, open: OpenRequest): void {
    const search = request.kind === 'range' ? request.search : undefined
    // An oversized search is refused at once, so that the queue does not hold it.
    if (search === undefined || isTooLong(search)) return this.#pageNow(request, open)
    const isQueued = this.#searches.offer(() => {
      if (!this.#open.isOpen(open)) return
      if (!this.#isClosed) return this.#pageNow(request, open)
      const message = 'the replica was closed while the search waited: try again'
      this.#open.finish(open, errorResponse('unavailable', message, { retryable: true }))
    })
    if (isQueued) return
    const message = `this node already has ${WAITING_SLICES_MAX} searches waiting: try again shortly`
    this.#open.finish(open, errorResponse('overloaded', message, { retryable: true, retryAfterMs: 250 }))
  }

  #pageNow(request: PagedRequest, open: OpenRequest): void {
    this.respond(open, () => {
      // Check that this group owns the range only for the first page. Later pages come from a snapshot that was taken
      // while it did.
      const isFirst = request.snapshot === 0
      if (isFirst) this.#requireOwn(request)
      const page = servePage(this.#table, this.#ranges, request, this.#logTimeMs)
      return isFirst && page.status === 'rows' ? this.#withIntents(request, page) : page
    })
  }

  /** Responds with the result of `read`. An error such as a corrupt row fails only this request, and not the node. */
  respond(open: OpenRequest, read: () => Response): void {
    let response: Response
    try {
      response = read()
    } catch (error) {
      if (!(error instanceof DureError)) throw error
      response = errorResponse(error.code, error.message, { retryable: error.retryable })
    }
    this.#open.finish(open, response)
  }

  /**
   * Adds, at the front of a partition's first page, the write intents (locks of cross-partition transactions) on the
   * keys that were read, so that the client can check whether those transactions have committed.
   */
  #withIntents(request: PagedRequest, page: Extract<Response, { status: 'rows' }>): Response {
    const { lockedKeys } = this.#stateMachine
    if (lockedKeys === undefined) return page
    const intents =
      request.kind === 'range'
        ? lockedKeys.intentsWithin(request.from, request.to)
        : lockedKeys.intentsOn(request.keys)
    return intents.length === 0 ? page : { ...page, rows: [...intents.map(storedRow), ...page.rows] }
  }

  #requireOwn(request: PagedRequest): void {
    const { ownedRange } = this.#stateMachine
    if (request.kind === 'range') return refuseElsewhere(ownedRange.readRefusal(request.from, request.to))
    for (const key of request.keys) refuseElsewhere(ownedRange.refusal(key))
  }
}
