import { isDeepStrictEqual } from 'node:util'
import { checkNames, type Names } from '../../foundation/check-names.ts'
import { copyValue } from '../../foundation/json/copy-value.ts'
import { described } from '../../foundation/text/described.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { type BlockContext, sleep } from '../core/block-context.ts'
import { errorText } from '../core/error-text.ts'

/** One key and its value, in the shape in which keyspaces and projections list their entries. */
export interface ComparedEntry<Value> {
  readonly key: string
  readonly value: Value
}

export type ComparedEntries<Value> = Iterable<ComparedEntry<Value>> | AsyncIterable<ComparedEntry<Value>>

/** A key whose values differ. `source` or `target` is undefined if the key is missing on that side. */
export interface Difference<Value> {
  readonly key: string
  readonly source: Value | undefined
  readonly target: Value | undefined
}

export interface Reconciliation<Value> {
  /** Lists all entries of the source of truth. */
  readonly source: (signal: AbortSignal) => ComparedEntries<Value> | Promise<ComparedEntries<Value>>
  /** Lists all entries that should match the source. They are held in memory. */
  readonly target: (signal: AbortSignal) => ComparedEntries<Value> | Promise<ComparedEntries<Value>>
  /**
   * Repairs one difference `{ key, source, target }`, in which a side is `undefined` if it lacks the key. If the
   * difference remains, it is called again in the next run. If it throws, the other differences are still repaired, and
   * the run is recorded as failed.
   */
  readonly mend: (difference: Difference<Value>, signal: AbortSignal) => unknown
  /** The delay before differences are checked a second time, because an update may be in flight (default 5,000). */
  readonly settleMs?: number
}

const names: Names<Reconciliation<unknown>> = {
  source: 'pass a function that lists the source of truth',
  target: 'pass a function that lists the entries that should match the source',
  mend: 'pass a function that repairs a difference in the target',
  settleMs: true,
}
const SETTLE_MS = 5_000
/** The maximum number of keys listed in the stored result. */
const KEYS_MAX = 20

/** The result of a run, as `dure schedule list` shows it. */
interface ReconcileResult {
  readonly compared: number
  readonly mended: number
  /** A sample of the repaired keys. */
  readonly keys?: readonly string[]
}

export function checkReconciliation<Value>(reconciliation: Reconciliation<Value>): void {
  checkNames('what to reconcile', reconciliation, names as Names<Reconciliation<Value>>)
  const { source, target, mend, settleMs = SETTLE_MS } = reconciliation
  for (const [name, value] of Object.entries({ source, target, mend })) {
    if (typeof value !== 'function') refuseArgument(`${name} is ${described(value)}`, 'pass a function')
  }
  if (!(typeof settleMs === 'number' && settleMs >= 0 && settleMs < Number.POSITIVE_INFINITY)) {
    refuseArgument(`settleMs is ${described(settleMs)}`, 'use a number of milliseconds, 0 or more')
  }
}

/**
 * Compares all entries of the source and the target twice, and repairs the differences that are identical in both
 * passes. If a repair fails, it attempts the remaining ones and then throws.
 */
export async function reconcile<Value>(
  { runtime }: BlockContext,
  reconciliation: Reconciliation<Value>,
  signal: AbortSignal,
): Promise<ReconcileResult> {
  const first = await compare(reconciliation, signal)
  if (first.differences.size === 0) return { compared: first.compared, mended: 0 }
  await sleep(runtime, reconciliation.settleMs ?? SETTLE_MS, signal)
  const { compared, differences } = await compare(reconciliation, signal)
  const keys: string[] = []
  const errors: unknown[] = []
  for (const [key, difference] of differences) {
    if (!isDeepStrictEqual(difference, first.differences.get(key))) continue
    signal.throwIfAborted()
    try {
      await reconciliation.mend(difference, signal)
      keys.push(key)
    } catch (error) {
      errors.push(error)
    }
  }
  if (errors.length > 0) {
    const all = errors.length + keys.length
    throw new Error(`${errors.length} of ${all} differences could not be repaired: ${errorText(errors[0])}`, {
      cause: errors[0],
    })
  }
  return { compared, mended: keys.length, ...(keys.length > 0 && { keys: keys.slice(0, KEYS_MAX) }) }
}

/** A SQL id must match its string in a cache. Otherwise the cached entry would be deleted as one that the source lacks. */
function idOf(key: unknown, side: string): string {
  if (typeof key === 'string' || typeof key === 'number' || typeof key === 'bigint') return String(key)
  return refuseArgument(
    `${side} listed an entry whose key is ${described(key)}`,
    'list objects { key, value } with string keys',
  )
}

async function compare<Value>(
  { source, target }: Reconciliation<Value>,
  signal: AbortSignal,
): Promise<{ readonly compared: number; readonly differences: ReadonlyMap<string, Difference<Value>> }> {
  // Values are copied, because an iterator may reuse its object, or yield one that changes between the two passes.
  const unmatched = new Map<string, ComparedEntry<Value>>()
  for await (const { key, value } of await target(signal))
    unmatched.set(idOf(key, 'target'), { key, value: copyValue(value) })
  const differences = new Map<string, Difference<Value>>()
  let compared = 0
  for await (const { key, value } of await source(signal)) {
    compared++
    const id = idOf(key, 'source')
    const found = unmatched.get(id)?.value
    if (!(unmatched.delete(id) && isDeepStrictEqual(found, value))) {
      differences.set(key, { key, source: copyValue(value), target: found })
    }
  }
  for (const { key, value } of unmatched.values())
    differences.set(key, { key, source: undefined, target: value })
  return { compared: compared + unmatched.size, differences }
}
