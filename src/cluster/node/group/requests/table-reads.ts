import { DureError } from '../../../../foundation/errors.ts'
import { sealKey } from '../../../../protocols/partitions/seal.ts'
import { errorResponse } from '../../../client/error-response.ts'
import type { Table } from '../../../storage/table/table.ts'
import { decodeCommand } from '../../../wire/command/codec.ts'
import type { Request, Response } from '../../../wire/envelope/envelope.ts'
import { refuseElsewhere } from '../../state-machine/owned-key-range.ts'
import { storedRow } from '../../state-machine/row.ts'
import type { StateMachine } from '../../state-machine/state-machine.ts'
import type { OpenRequest, OpenRequests } from './open-requests.ts'
import { type PagedRequest, servePage } from './range.ts'
import type { RangeSnapshots } from './range-snapshots.ts'

/** Serves reads from the current state of a group's table. */
export class TableReads {
  readonly #table: Table
  readonly #stateMachine: StateMachine
  readonly #ranges: RangeSnapshots
  readonly #open: OpenRequests

  constructor(table: Table, stateMachine: StateMachine, ranges: RangeSnapshots, open: OpenRequests) {
    this.#table = table
    this.#stateMachine = stateMachine
    this.#ranges = ranges
    this.#open = open
  }

  /**
   * Serves a request to a sealed partition. Its state never changes, so any replica can report the result of
   * an earlier write, or where a key has moved.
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

  /** Serves a read that needs no leader. Returns whether it did. */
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

  /** Returns 0 for a corrupt row too, because the leader may have an intact one. */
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

  page(request: PagedRequest, open: OpenRequest): void {
    this.respond(open, () => {
      // Later pages come from a view that was frozen while this group owned the whole range.
      const isFirst = request.snapshot === 0
      if (isFirst) this.#requireOwn(request)
      const page = servePage(this.#table, this.#ranges, request)
      return isFirst && page.status === 'rows' ? this.#withIntents(request, page) : page
    })
  }

  /** A corrupt row fails only this read. */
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
   * Prepends to a partition's first page the intents on the keys that were read, so that the reader can check
   * whether their transactions have committed.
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
