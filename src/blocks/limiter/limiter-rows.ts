import { utf8 } from '../../foundation/bytes.ts'
import { described } from '../../foundation/text/described.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { parseRow } from '../core/rows/parse-row.ts'
import { type Rate, ttlOf, type Usage } from './sliding-window.ts'

export const LIMITERS = '+limiter'
export const KEY_CHARACTERS_MAX = 256

/** A worker whose jobs wait for units. It keeps its position until `untilMs`. */
export interface Waiter {
  readonly worker: number
  readonly untilMs: number
  /** The cost of its first job. */
  readonly cost: number
  /** The rate gate that this job waits for, if its cost fits. */
  readonly gate?: string | undefined
}

interface KeyState {
  readonly usage: Usage
  readonly waiters?: readonly Waiter[] | undefined
}

/**
 * The stored usage of one rate-limited key. `count` and `perMs` record the limit that the last writer used; they
 * affect no decision.
 */
export interface UsageRow extends Rate, KeyState {}

export const usageKey = (limiter: string, key: string): Uint8Array => utf8(`${LIMITERS}\0${limiter}\0${key}`)

export function checkLimiterKey(key: string): void {
  if (typeof key === 'string' && key !== '' && key.length <= KEY_CHARACTERS_MAX && key.isWellFormed()) return
  refuseArgument(
    `the key of the limiter is ${described(key)}`,
    `use a string of 1 to ${KEY_CHARACTERS_MAX} characters (convert a number with String(…))`,
  )
}

/** Parses the stored usage of a rate-limited key. Throws `corrupt` for a malformed row. */
export const decodeUsageRow = (key: Uint8Array, value: Uint8Array): UsageRow =>
  parseRow<UsageRow>(
    key,
    value,
    ({ count, perMs, usage, waiters = [] }) =>
      waiters.every(({ untilMs, cost }) => Number.isFinite(untilMs + cost)) &&
      Number.isFinite(count + perMs) &&
      usage.every(([atMs, units]) => Number.isFinite(atMs + units)),
  )

export const usageOf = (key: Uint8Array, value: Uint8Array | undefined): KeyState & Partial<Rate> =>
  value === undefined ? { usage: [] } : decodeUsageRow(key, value)

export const encodeUsage = (
  { usage, waiters }: KeyState,
  rate: Rate,
  nowMs: number,
): { readonly value: Uint8Array; readonly ttlMs: number } => ({
  value: utf8(JSON.stringify({ count: rate.count, perMs: rate.perMs, usage, waiters } satisfies UsageRow)),
  ttlMs: ttlOf(
    usage,
    rate,
    nowMs,
    waiters?.reduce((last, { untilMs }) => Math.max(last, untilMs), nowMs),
  ),
})
