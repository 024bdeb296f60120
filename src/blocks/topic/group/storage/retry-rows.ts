import { utf8 } from '../../../../foundation/bytes.ts'
import type { EventPlace } from '../../../../ports/event-log/event-log.ts'
import type { Operation, StoredRow } from '../../../../ports/key-value/key-value-store.ts'
import { limits } from '../../../../ports/key-value/limits.ts'
import { decodeRow } from './checkpoint.ts'
import { type FailedEvent, upgradeFailure } from './failed-events.ts'
import { type GroupRows, offsetOfKey } from './group-rows.ts'

// With `retryForMs`, each failing event has a row, so that the time of its first failure survives a crash.

/** How long a row outlasts the delay of its retry. It is left behind if the member crashes just as the event is done. */
const KEEP_MS = 30 * 24 * 60 * 60_000

export const putRetry = (
  rows: GroupRows,
  slot: number,
  event: EventPlace,
  failure: FailedEvent,
  delayMs: number,
): Operation => ({
  kind: 'put',
  key: rows.retry(slot, event),
  value: utf8(JSON.stringify(failure)),
  ttlMs: Math.min(Math.ceil(delayMs) + KEEP_MS, limits.ttlMsMax),
})

/** Throws a `corrupt` error if the row is malformed. */
export const decodeRetry = (row: StoredRow): { readonly event: EventPlace; readonly failure: FailedEvent } =>
  decodeRow(row, 'a failed event', (value) => {
    const failure = JSON.parse(value) as FailedEvent
    const event = offsetOfKey(row.key)
    if (event === undefined || !Number.isSafeInteger(failure.tries.counted)) throw new Error('no attempts')
    return { event, failure: upgradeFailure(failure) }
  })
