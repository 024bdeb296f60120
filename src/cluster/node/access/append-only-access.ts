import { prefixEnd, text } from '../../../foundation/bytes.ts'
import type { StoredRow } from '../../../ports/key-value/key-value-store.ts'
import { numberedKey, numberOfKey } from '../../../ports/key-value/numbered-key.ts'
import { absent, type Version } from '../../../ports/key-value/version.ts'
import { errorResponse } from '../../client/error-response.ts'
import { decodeCommand } from '../../wire/command/codec.ts'
import type { AppendOperation } from '../../wire/command/command.ts'
import type { Request, Response } from '../../wire/envelope/envelope.ts'

/** This node's replica of the group that holds the users and the topics. */
export interface LocalRows {
  readonly appliedIndex: () => number
  /** Returns the first or the last row of a range, as selected by `end`. */
  readonly rowIn: (from: Uint8Array, to: Uint8Array, end: 'first' | 'last') => StoredRow | undefined
}

const SEQUENCE = /^\+topic\0([^\0]+)\0$/

/**
 * Whether an append is a plain publication of events, which is all that a publisher role allows. An append with a TTL,
 * a lease, a wrong count or a malformed value would leave a gap in the topic that readers could not get past.
 */
export const isEventAppend = ({ key, value, count, ttlMs, lease }: AppendOperation): boolean =>
  ttlMs === undefined && lease === undefined && SEQUENCE.test(text(key)) && eventIdsIn(value).length === count

/** The ids of the events in a row that `blocks/topic/stored-log/batch.ts` encoded; empty if the row is malformed. */
function eventIdsIn(value: Uint8Array): string[] {
  const end = value.indexOf(0x0a)
  let heads: unknown
  try {
    heads = JSON.parse(text(value.subarray(0, Math.max(end, 0))))
  } catch {
    // The row is malformed. The empty list makes the caller refuse the append.
    return []
  }
  if (!Array.isArray(heads) || !heads.every(isHead)) return []
  return heads.reduce((sum, head) => sum + head[3], end + 1) === value.length ? heads.map(([id]) => id) : []
}

const isHead = (head: unknown): head is [id: string, key: string, timeMs: number, dataBytes: number] =>
  Array.isArray(head) &&
  typeof head[0] === 'string' &&
  typeof head[1] === 'string' &&
  typeof head[2] === 'number' &&
  Number.isSafeInteger(head[3]) &&
  head[3] >= 0 &&
  ['string', 'undefined'].includes(typeof head[4])

/**
 * Handles a duplicate publish (same idempotency key) by a user who may publish to a topic but not read it. A client
 * normally finds the original event's position by reading the topic, which this user cannot do. So this function
 * rebuilds the original commit's response. Returns undefined for any other request.
 */
export function replayPublication(
  rows: LocalRows,
  request: Request,
  response: Response,
  mayRead: (sequence: Uint8Array) => boolean,
): Response | undefined {
  if (response.status !== 'command' || response.result.kind !== 'comparison-failed') return undefined
  const { sequence, markerKey } = publishedOnceTo(request) ?? {}
  if (sequence === undefined || mayRead(sequence)) return undefined
  const version = response.result.found[0]!
  if (rows.appliedIndex() < version)
    return errorResponse('unavailable', 'this node has not applied the first event yet', { retryable: true })
  const marker = rows.rowIn(markerKey!, Uint8Array.of(...markerKey!, 0), 'first')
  const numbers = [numberCommittedAt(rows, sequence, version, marker && text(marker.value)), 0]
  return { status: 'command', result: { kind: 'committed', version, existed: [false, false], numbers } }
}

/**
 * Recognizes the commit that `StoredEventLog.appendOnce` sends to publish with an idempotency key. Returns the key of
 * the topic's sequence and the key of the deduplication marker, or undefined for any other request.
 */
function publishedOnceTo(request: Request): { sequence: Uint8Array; markerKey: Uint8Array } | undefined {
  const command = request.kind === 'command' ? decodeCommand(request.command) : undefined
  if (command?.kind !== 'commit' || command.ranges?.length) return undefined
  const { comparisons, operations } = command
  if (comparisons.length !== 1 || operations.length !== 2) return undefined
  const [append, record] = operations
  if (append?.kind !== 'append' || record?.kind !== 'put') return undefined
  const topic = SEQUENCE.exec(text(append.key))?.[1]
  const { key, version } = comparisons[0]!
  const isOnce = version === absent && text(key) === text(record.key)
  return isOnce && topic !== undefined && text(key).startsWith(`+published\0${topic}\0`)
    ? { sequence: append.key, markerKey: key }
    : undefined
}

/**
 * Finds the sequence number of the event that was committed at `version`. Binary search works, because versions
 * increase with sequence numbers. If the event has been trimmed, returns the last trimmed number.
 */
function numberCommittedAt(
  { rowIn }: LocalRows,
  sequence: Uint8Array,
  version: Version,
  id: string | undefined,
): number {
  const end = prefixEnd(sequence)!
  const rowFrom = (number: number) => rowIn(numberedKey(sequence, number), end, 'first')
  const last = rowIn(sequence, end, 'last')
  let [low, high] = [1, last === undefined ? 1 : numberOfKey(last.key)]
  while (low < high) {
    const middle = Math.floor((low + high) / 2)
    const row = rowFrom(middle)
    // A row that a trim has emptied is the first one, but its version may be newer than that of the next.
    if (row !== undefined && (row.version < version || eventIdsIn(row.value).length === 0)) low = middle + 1
    else high = middle
  }
  const row = rowFrom(low)
  if (row === undefined) return 0
  const ids = eventIdsIn(row.value)
  if (row.version !== version) return numberOfKey(row.key) - ids.length
  // A row may hold a batch of events, and its key has the number of the last one. Count back to the event with `id`.
  const index = id === undefined ? -1 : ids.lastIndexOf(id)
  return numberOfKey(row.key) - (index === -1 ? 0 : ids.length - 1 - index)
}
