import { concatBytes, utf8 } from '../../../../foundation/bytes.ts'
import type { EventPlace } from '../../../../ports/event-log/event-log.ts'
import { countRange } from '../../../../ports/key-value/count-rows.ts'
import type {
  CallOptions,
  KeyRange,
  KeyValueStore,
  ReadOptions,
  StoredRow,
} from '../../../../ports/key-value/key-value-store.ts'
import { checkCallOptions } from '../../../../ports/key-value/validation.ts'
import { hasCode } from '../../../core/classify-error.ts'
import { decodeFailedEvent, type FailedEvent, type RequestedAction } from './failed-events.ts'
import { type GroupRows, offsetId } from './group-rows.ts'

/** The rows that a summary reads. It only counts the others. */
const SUMMARY_ROWS_MAX = 100

/** An event that waits for a retry in one consumer group. The later events of its key wait behind it. */
export interface FailingEventState {
  /** The event's id. */
  readonly id: string
  /** The ordering key, whose later events wait for this one. */
  readonly key: string
  /** The partition and the offset of the event, such as `0.17`. */
  readonly position: string
  /** When the event was published, in milliseconds since 1970. */
  readonly publishedAtMs: number
  /** The attempts that count toward the limit. */
  readonly attempts: number
  /** The error of the first attempt. */
  readonly firstError: string
  /** The error of the latest attempt. */
  readonly error: string
  /** When the first failed attempt started, in milliseconds since 1970. */
  readonly sinceMs: number
  /** When the next attempt is due, in milliseconds since 1970. */
  readonly retryAtMs: number
  /** Whether `onError` has answered the latest error with `snoozeMs`. */
  readonly isSnoozed: boolean
}

/**
 * A failing event, with the actions of an operator. Each stores a request, which the member that owns the event's key
 * carries out once no attempt of the event is running. Each returns false if the event no longer fails.
 */
export interface FailingEvent extends FailingEventState {
  /** Ends the wait for the next attempt. */
  retry(options?: CallOptions): Promise<boolean>
  /** Makes the event a dead letter without another attempt, so that the later events of its key are handled. */
  deadLetter(options?: CallOptions): Promise<boolean>
}

export interface FailingSummary {
  /** The number of events that wait for a retry. Each holds back the later events of its key. */
  readonly failing: number
  /** The first of them in publication order; on Kafka, in the lowest partition that has one. */
  readonly oldestFailing: FailingEventState | undefined
}

/** Returns undefined for a malformed row, which the group's members report. */
export function failedEventIn(row: Pick<StoredRow, 'key' | 'value'>): FailedEvent | undefined {
  try {
    return decodeFailedEvent(row)
  } catch (error) {
    if (hasCode(error, 'corrupt')) return undefined
    throw error
  }
}

function stateOf(failed: FailedEvent | undefined): FailingEventState | undefined {
  if (failed?.failure === undefined) return undefined
  const { id, key, publishedAtMs, error, sinceMs, wait } = failed.failure
  return {
    id,
    key,
    position: offsetId(failed),
    publishedAtMs,
    attempts: failed.counts.counted,
    firstError: failed.firstError || error,
    error,
    sinceMs,
    retryAtMs: Math.ceil(failed.retryAtMs ?? sinceMs),
    isSnoozed: wait === 'snoozed',
  }
}

const rangeAfter = (rows: GroupRows, key: Uint8Array): KeyRange => ({
  ...rows.allFailed,
  from: concatBytes([key, Uint8Array.of(0)]),
})

/** Lists a group's failing events in publication order, from the one that follows `after`. */
export async function* failingEvents(
  store: KeyValueStore,
  rows: GroupRows,
  { after, ...options }: ReadOptions & { readonly after?: EventPlace | undefined } = {},
): AsyncIterable<FailingEvent> {
  const range = after === undefined ? rows.allFailed : rangeAfter(rows, rows.failed(after))
  for await (const row of store.range(range, options)) {
    const failed = failedEventIn(row)
    const state = stateOf(failed)
    if (failed === undefined || state === undefined) continue
    const request = (action: RequestedAction) => async (call?: CallOptions) => {
      checkCallOptions('a failing event', call)
      return requestAction(store, rows, failed, action, call)
    }
    yield {
      ...state,
      retry: request('retry'),
      deadLetter: request('dead-letter'),
    }
  }
}

/** Returns false if the event at this place is not failing. */
export async function requestAction(
  store: KeyValueStore,
  rows: GroupRows,
  event: EventPlace,
  action: RequestedAction,
  call?: CallOptions,
): Promise<boolean> {
  const key = rows.failed(event)
  const { value } = await store.get(key, call)
  const failed = value && failedEventIn({ key, value })
  if (failed?.failure === undefined) return false
  // If the event ends meanwhile, its owner deletes the request.
  await store.put(rows.request(failed.slot, event), utf8(action), call)
  return true
}

export async function summarizeFailing(
  store: KeyValueStore,
  rows: GroupRows,
  options: ReadOptions,
): Promise<FailingSummary> {
  const first = await Array.fromAsync(store.range(rows.allFailed, { ...options, limit: SUMMARY_ROWS_MAX }))
  const states = first.flatMap((row) => stateOf(failedEventIn(row)) ?? [])
  const others =
    first.length < SUMMARY_ROWS_MAX
      ? 0
      : await countRange(store, rangeAfter(rows, first.at(-1)!.key), options)
  return { failing: states.length + others, oldestFailing: states[0] }
}
