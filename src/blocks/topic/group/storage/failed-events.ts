import { text, utf8 } from '../../../../foundation/bytes.ts'
import type { EventPlace, LogPosition } from '../../../../ports/event-log/event-log.ts'
import { isBefore } from '../../../../ports/event-log/position.ts'
import type {
  Comparison,
  KeyValueStore,
  Operation,
  StoredRow,
} from '../../../../ports/key-value/key-value-store.ts'
import type { AttemptCounts } from '../../../core/failure-policy.ts'
import { decodeRow } from './checkpoint.ts'
import { type GroupRows, offsetId, offsetOfKey } from './group-rows.ts'

/** The one row of an event that has needed more than one attempt. It is deleted when the event is done. */
export interface FailedEvent extends EventPlace {
  readonly slot: number
  readonly counts: AttemptCounts
  /** How often the handler has started. */
  readonly runs: number
  /** How many deliveries to remote consumers have expired. */
  readonly crashes?: number | undefined
  /** How many consecutive attempts were recorded as started, and have not ended; see `crash-guard.ts`. */
  readonly unended?: number | undefined
  readonly firstError: string
  /** When the retry is due, in milliseconds since 1970. */
  readonly retryAtMs?: number | undefined
  /** For a replayed dead letter, the version of its row. Each replay has its own attempts. */
  readonly replay?: number | undefined
  /** Absent until an attempt has failed. */
  readonly failure?: LatestFailure | undefined
}

/** What an operator needs to know of a failing event, without reading the log. */
export interface LatestFailure {
  readonly id: string
  readonly key: string
  readonly publishedAtMs: number
  readonly error: string
  /** When the first failed attempt started. Unlike `counts.failedAt`, neither a pause nor a snooze moves it. */
  readonly sinceMs: number
  /** Set if the failure has used no attempt: `onError` has snoozed the event, or only another release can read it. */
  readonly wait?: 'snoozed' | 'unreadable' | undefined
}

/** What an operator has asked the owner of a failing event to do now. */
export type RequestedAction = 'retry' | 'dead-letter'

export const putFailedEvent = (rows: GroupRows, failed: FailedEvent): Operation => ({
  kind: 'put',
  key: rows.failed(failed),
  value: utf8(JSON.stringify({ ...failed, partition: undefined, offset: undefined })),
})

/** Throws a `corrupt` error if the row is malformed. */
export const decodeFailedEvent = (row: Pick<StoredRow, 'key' | 'value'>): FailedEvent =>
  decodeRow(row, 'a failed event', (value) => {
    const failed = { ...JSON.parse(value), ...offsetOfKey(row.key) } as FailedEvent
    const { slot, offset, runs, counts } = failed
    if (![slot, offset, runs, counts.counted].every(Number.isSafeInteger)) throw new Error('no attempts')
    return failed
  })

export const actionOf = ({ value }: StoredRow): RequestedAction =>
  text(value) === 'dead-letter' ? 'dead-letter' : 'retry'

export const deleteIfUnchanged = (store: KeyValueStore, { key, version }: Comparison): Promise<unknown> =>
  store.commit({ comparisons: [{ key, version }], operations: [{ kind: 'delete', key }] })

/** The events of one slot (virtual partition) that have a row, or may have one. */
export class FailedEvents {
  readonly #byOffset = new Map<string, FailedEvent>()
  /** The operators' latest requests. One that was carried out is remembered, because a poll may have read it before. */
  readonly #requests = new Map<string, { readonly row: StoredRow; isPending: boolean }>()

  get size(): number {
    return this.#byOffset.size
  }

  get(event: EventPlace): FailedEvent | undefined {
    return this.#byOffset.size === 0 ? undefined : this.#byOffset.get(offsetId(event))
  }

  set(failed: FailedEvent): void {
    this.#byOffset.set(offsetId(failed), failed)
  }

  delete(event: EventPlace): void {
    this.#byOffset.delete(offsetId(event))
    this.#requests.delete(offsetId(event))
  }

  /** The events before `done`. They have ended without a delivery, for example because the log no longer had them. */
  passedBy(done: LogPosition): FailedEvent[] {
    return this.#byOffset
      .values()
      .filter((failed) => failed.replay === undefined && isBefore(failed, done))
      .toArray()
  }

  /** The request that has not been carried out yet. */
  requestOf(event: EventPlace): StoredRow | undefined {
    const request = this.#requests.size === 0 ? undefined : this.#requests.get(offsetId(event))
    return request?.isPending ? request.row : undefined
  }

  /** Returns false if the request is known. */
  addRequest(event: EventPlace, row: StoredRow): boolean {
    if (this.#requests.get(offsetId(event))?.row.version === row.version) return false
    this.#requests.set(offsetId(event), { row, isPending: true })
    return true
  }

  /** Records that a request was carried out, unless a later one has replaced it. */
  endRequest(event: EventPlace, row: StoredRow): void {
    const request = this.#requests.get(offsetId(event))
    if (request?.row === row) request.isPending = false
  }
}
