import { type OnMalformed, parseRow, rethrow } from '../../blocks/core/rows/parse-row.ts'
import { text, utf8 } from '../../foundation/bytes.ts'
import type { CallOptions, KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { INHERITED_TWO_PHASE_NAMES, TWO_PHASE_NAME } from '../../ports/key-value/restore-markers.ts'
import type { Version } from '../../ports/key-value/version.ts'

const KEY_PREFIX = '+two-phase\0'
/** What ids begin with. */
export const ID_PREFIX = 'dure-'
/** Tells the branches of this store from those of others in the same database. */
export const STORE_ID_KEY = utf8(TWO_PHASE_NAME)

/** The names of the stores that this one was restored from. Their transactions are finished only when an operator asks for it. */
export async function inheritedNames(store: KeyValueStore, options?: CallOptions): Promise<string[]> {
  const names: string[] = []
  for await (const { value } of store.range(prefixRange(utf8(INHERITED_TWO_PHASE_NAMES)), options))
    names.push(text(value))
  return names
}

/** What becomes of a transaction over several databases. Without a row it is rolled back once its process is gone. */
export interface Decision {
  /**
   * `open`: not decided for a while. It hangs on the lease of its process, and is there for people who ask what is pending. `commit` and `abort` are to be done by whoever sees them. `done`
   * and `undone`: somebody has, everywhere. The process that asked for it may not have heard yet what was decided.
   */
  readonly state: 'open' | 'commit' | 'abort' | 'done' | 'undone'
  readonly databases: readonly string[]
  readonly atMs: number
}

export type Unfinished = Decision & { readonly state: 'open' | 'commit' | 'abort' }

export const decisionKey = (id: string): Uint8Array => utf8(KEY_PREFIX + id)

const NUMBER_DIGITS = 6

/** `worker` tells apart all that have used the store. An id has 29 characters at most. */
export const transactionId = (worker: string, number: number): string =>
  worker + number.toString(36).padStart(NUMBER_DIGITS, '0')

/** The row of a process that is at work on transactions. It hangs on its lease, and each decision compares it: without it nothing more is decided. */
export const coordinatorKey = (worker: string): Uint8Array => utf8(`${KEY_PREFIX}at-work\0${worker}`)
export const coordinatorOf = (id: string): string => id.slice(0, -NUMBER_DIGITS)

export const encodeDecision = (decision: Decision): Uint8Array => utf8(JSON.stringify(decision))

const STATES: readonly unknown[] = ['open', 'commit', 'abort', 'done', 'undone']

export const decodeDecision = (id: string, bytes: Uint8Array): Decision =>
  parseRow<Decision>(
    decisionKey(id),
    bytes,
    (row) => STATES.includes(row.state) && Array.isArray(row.databases),
  )

/** Undefined for a malformed row. Its transaction is left alone, because it may have been committed. */
export function tryDecodeDecision(
  id: string,
  bytes: Uint8Array,
  onMalformed: OnMalformed,
): Decision | undefined {
  try {
    return decodeDecision(id, bytes)
  } catch (error) {
    return void onMalformed(error)
  }
}

/** All that are not finished in each of their databases. */
export async function* decisions(
  store: KeyValueStore,
  options?: CallOptions,
  onMalformed: OnMalformed = rethrow,
): AsyncIterable<{ readonly id: string; readonly version: Version; readonly decision: Unfinished }> {
  for await (const { key, value, version } of store.range(
    prefixRange(utf8(KEY_PREFIX + ID_PREFIX)),
    options,
  )) {
    const id = text(key).slice(KEY_PREFIX.length)
    const decision = tryDecodeDecision(id, value, onMalformed)
    if (decision === undefined) continue
    const { state } = decision
    if (state !== 'done' && state !== 'undone') yield { id, version, decision: { ...decision, state } }
  }
}
