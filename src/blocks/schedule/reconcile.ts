import { isDeepStrictEqual } from 'node:util'
import { checkNames, type Names } from '../../foundation/check-names.ts'
import { copyValue } from '../../foundation/copy-value.ts'
import { described } from '../../foundation/described.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { type BlockContext, sleep } from '../core/block-context.ts'
import { errorText } from '../core/error-text.ts'

/** As keyspaces and projections list them. */
export interface ComparedEntry<Value> {
  readonly key: string
  readonly value: Value
}

export type ComparedEntries<Value> = Iterable<ComparedEntry<Value>> | AsyncIterable<ComparedEntry<Value>>

/** Undefined where there is no such entry. */
export interface Difference<Value> {
  readonly key: string
  readonly source: Value | undefined
  readonly target: Value | undefined
}

export interface Reconciliation<Value> {
  /** All that is right. */
  readonly source: (signal: AbortSignal) => ComparedEntries<Value> | Promise<ComparedEntries<Value>>
  /** All that should be the same. It is held in memory. */
  readonly target: (signal: AbortSignal) => ComparedEntries<Value> | Promise<ComparedEntries<Value>>
  /** Makes the target right. It is called again in the next run when it did not. */
  readonly mend: (difference: Difference<Value>, signal: AbortSignal) => unknown
  /** What is different is looked at again after so long, as it may be on its way: 5 seconds by default. */
  readonly settleMs?: number
}

const names: Names<Reconciliation<unknown>> = {
  source: 'give a function that lists what is right',
  target: 'give a function that lists what should be the same',
  mend: 'give a function that makes the target right',
  settleMs: true,
}
const SETTLE_MS = 5_000
/** Of those that the kept result names. */
const KEYS_MAX = 20

/** What `dure schedule list` shows of a run. */
interface Reconciled {
  readonly compared: number
  readonly mended: number
  /** Some of what was mended. */
  readonly keys?: readonly string[]
}

export function checkReconciliation<Value>(asked: Reconciliation<Value>): void {
  checkNames('what to reconcile', asked, names as Names<Reconciliation<Value>>)
  const { source, target, mend, settleMs = SETTLE_MS } = asked
  for (const [name, value] of Object.entries({ source, target, mend })) {
    if (typeof value !== 'function') refuseArgument(`${name} is ${described(value)}`, 'give a function')
  }
  if (!(typeof settleMs === 'number' && settleMs >= 0 && settleMs < Number.POSITIVE_INFINITY)) {
    refuseArgument(`settleMs is ${described(settleMs)}`, 'use a number of milliseconds from 0')
  }
}

/** Compares all entries, and mends those that are different in the same way at two looks. Throws when some could not be mended, after it has tried all. */
export async function reconcile<Value>(
  { runtime }: BlockContext,
  asked: Reconciliation<Value>,
  signal: AbortSignal,
): Promise<Reconciled> {
  const first = await compare(asked, signal)
  if (first.differences.size === 0) return { compared: first.compared, mended: 0 }
  await sleep(runtime, asked.settleMs ?? SETTLE_MS, signal)
  const { compared, differences } = await compare(asked, signal)
  const keys: string[] = []
  const errors: unknown[] = []
  for (const [key, difference] of differences) {
    if (!isDeepStrictEqual(difference, first.differences.get(key))) continue
    signal.throwIfAborted()
    try {
      await asked.mend(difference, signal)
      keys.push(key)
    } catch (error) {
      errors.push(error)
    }
  }
  if (errors.length > 0) {
    const all = errors.length + keys.length
    throw new Error(`${errors.length} of ${all} differences could not be mended: ${errorText(errors[0])}`, {
      cause: errors[0],
    })
  }
  return { compared, mended: keys.length, ...(keys.length > 0 && { keys: keys.slice(0, KEYS_MAX) }) }
}

async function compare<Value>(
  { source, target }: Reconciliation<Value>,
  signal: AbortSignal,
): Promise<{ readonly compared: number; readonly differences: ReadonlyMap<string, Difference<Value>> }> {
  // Values are copied, because an iterator may reuse its object, or yield one that changes between the two passes.
  const left = new Map<string, Value>()
  for await (const { key, value } of await target(signal)) left.set(key, copyValue(value))
  const differences = new Map<string, Difference<Value>>()
  let compared = 0
  for await (const { key, value } of await source(signal)) {
    compared++
    const found = left.get(key)
    if (!(left.delete(key) && isDeepStrictEqual(found, value))) {
      differences.set(key, { key, source: copyValue(value), target: found })
    }
  }
  for (const [key, value] of left) differences.set(key, { key, source: undefined, target: value })
  return { compared: compared + left.size, differences }
}
