import { type OnMalformed, parseRow, rethrow } from '../../blocks/core/rows/parse-row.ts'
import { text, utf8 } from '../../foundation/bytes.ts'
import type { CallOptions, KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { INHERITED_TWO_PHASE_NAMES, TWO_PHASE_NAME } from '../../ports/key-value/restore-markers.ts'
import type { Version } from '../../ports/key-value/version.ts'
import type { DatabaseIdentity } from '../../ports/sql/sql-database.ts'

const KEY_PREFIX = '+two-phase\0'
/** The prefix of every store id, and therefore of every transaction id. */
export const ID_PREFIX = 'dure-'
/**
 * The key of the row that holds this store's id. The id distinguishes this store's prepared transactions from those of
 * other stores that use the same database.
 */
export const STORE_ID_KEY: Uint8Array = utf8(TWO_PHASE_NAME)

/**
 * If this store was restored from backups, returns the ids of the original stores. Their unfinished two-phase
 * transactions are recovered only when an operator requests it.
 */
export async function inheritedNames(store: KeyValueStore, options?: CallOptions): Promise<string[]> {
  const names: string[] = []
  for await (const { value } of store.range(prefixRange(utf8(INHERITED_TWO_PHASE_NAMES)), options))
    names.push(text(value))
  return names
}

/** The decision record of a two-phase commit. A transaction without one is rolled back once its coordinator is gone. */
export interface Decision {
  /**
   * `open`: still undecided after a second. The row is attached to the coordinator's lease, and only serves to list the
   * transaction as pending.
   *
   * `commit`, `abort`: decided. Any process that sees the row may apply the decision.
   *
   * `done`, `undone`: committed or rolled back in every database. The row is kept because the coordinator may not have
   * learned the decision yet.
   */
  readonly state: 'open' | 'commit' | 'abort' | 'done' | 'undone'
  readonly databases: readonly string[]
  /** The branches, by the names in `databases`. */
  readonly branches?: Readonly<Record<string, BranchRecord>>
  /** The names of the branches that are known to be finished. */
  readonly finished?: readonly string[]
  /** The finished branches whose server confirmed how they ended. */
  readonly confirmed?: readonly string[]
  /** Whether a branch was finished on a server that had restarted or been replaced, and which may be a clone. */
  readonly mayRemain?: boolean | undefined
  readonly atMs: number
}

export interface BranchRecord {
  readonly identity?: DatabaseIdentity | undefined
  readonly receipt?: string | undefined
}

export type UnfinishedDecision = Decision & { readonly state: 'open' | 'commit' | 'abort' }

export const decisionKey = (id: string): Uint8Array => utf8(KEY_PREFIX + id)

const NUMBER_DIGITS = 6

/**
 * Builds a transaction id of at most 29 characters. `coordinator` is a name that is unique among all processes that
 * have used the store.
 */
export const transactionId = (coordinator: string, number: number): string =>
  coordinator + number.toString(36).padStart(NUMBER_DIGITS, '0')

/**
 * The key of a coordinator's fencing row, which is deleted when the coordinator's lease ends. Every commit decision is
 * written on condition that this row is unchanged, so a coordinator that has lost its lease cannot commit.
 */
export const coordinatorKey = (coordinator: string): Uint8Array =>
  utf8(`${KEY_PREFIX}at-work\0${coordinator}`)
export const coordinatorOf = (id: string): string => id.slice(0, -NUMBER_DIGITS)

export const encodeDecision = (decision: Decision): Uint8Array => utf8(JSON.stringify(decision))

const STATES: readonly unknown[] = ['open', 'commit', 'abort', 'done', 'undone']

export const decodeDecision = (id: string, bytes: Uint8Array): Decision =>
  parseRow<Decision>(
    decisionKey(id),
    bytes,
    (row) => STATES.includes(row.state) && Array.isArray(row.databases),
  )

/**
 * Decodes a decision row, or returns undefined if it is malformed. Recovery then leaves its transaction alone, because
 * it may have been committed.
 */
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

/** Lists the decision rows of the transactions that are not yet finished in all of their databases. */
export async function* decisions(
  store: KeyValueStore,
  options?: CallOptions,
  onMalformed: OnMalformed = rethrow,
): AsyncIterable<{ readonly id: string; readonly version: Version; readonly decision: UnfinishedDecision }> {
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
