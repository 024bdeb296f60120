import { concatBytes, utf8 } from '../../../foundation/bytes.ts'
import type { KeyRange, Operation } from '../../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import { rowKey } from './saga-rows.ts'

// The replies of a run follow its `end` row, so that one watch reports both a reply and the end of the run.

/** A repeated `run.ask` with the same idempotency key gets the reply for this long. */
const REPLY_TTL_MS = 24 * 60 * 60_000

export const replyKey = (saga: string, id: string, replyTo: string): Uint8Array =>
  rowKey(saga, 'end', id, replyTo)

export const repliesRange = (saga: string, id: string): KeyRange => prefixRange(replyKey(saga, id, ''))

export function endAndRepliesRange(saga: string, id: string): KeyRange {
  const from = rowKey(saga, 'end', id)
  return { from, to: concatBytes([from, Uint8Array.of(1)]) }
}

export interface StoredReply {
  readonly reply?: unknown
  /** Why the run will not reply. */
  readonly refusal?: string
  /** Marks a question with an idempotency key until its reply, so that a missing row means an expired reply. */
  readonly isPending?: true
}

export const putReply = (key: Uint8Array, reply: StoredReply): Operation => ({
  kind: 'put',
  key,
  value: utf8(JSON.stringify(reply)),
  ...(!reply.isPending && { ttlMs: REPLY_TTL_MS }),
})
