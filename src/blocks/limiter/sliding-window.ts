import { limits } from '../../ports/key-value/limits.ts'

/**
 * Maximum number of entries in a key's usage history, which bounds the size of its row. If the limiter allows more
 * calls than this per window, calls that are close in time are merged into one entry.
 */
const ENTRIES_MAX = 64
/** How long a key's usage row is kept after its last entry has left the window, for processes whose clock is behind. */
const EXPIRY_MARGIN_MS = 1_000
/** A `perSecond` limit lets the jobs of this much time start together, so that a high rate does not need a commit per job. */
const BURST_MS = 100

/** At most `count` units in any period of `perMs` milliseconds. */
export interface Rate {
  /** Maximum number of units in any period of `perMs`. */
  readonly count: number
  /** The length of the sliding window. */
  readonly perMs: number
}

/** A rate limit. Its `count` is the burst size: the most units that can be taken at once. */
export interface Limit extends Rate {
  /**
   * Spaces the calls evenly, so that the usage never has more than one entry. A call that takes a tenth of `count` then
   * holds all of `count` for a tenth of `perMs`.
   */
  readonly isPaced?: boolean
}

/** The limit for `perSecond` or `perKey.perSecond`. A batch may hold the jobs of its `waitMs`. */
export function perSecondLimit(perSecond: number, waitMs = 0): Limit {
  const burst = Math.ceil((perSecond * Math.max(BURST_MS, waitMs)) / 1_000)
  // A huge rate stands for no limit, and must not overflow.
  const count = Math.min(burst, Number.MAX_SAFE_INTEGER)
  return { count, perMs: (count * 1_000) / perSecond, isPaced: true }
}

/** A limiter's decision about one request. */
export interface Allowance {
  readonly isAllowed: boolean
  /** The units that the key has left after this call. */
  readonly remaining: number
  /** How long until the same call would be allowed, if no other call comes first. It is 0 if the call was allowed. */
  readonly retryAfterMs: number
}

/**
 * The usage history of a rate-limited key, oldest first. Each entry covers one or more calls: `units` is their total
 * cost, and `atMs` is the time of the last one.
 */
export type Usage = readonly (readonly [atMs: number, units: number])[]

export const unitsOf = (usage: Usage): number => usage.reduce((sum, [, units]) => sum + units, 0)

export const withinWindow = (usage: Usage, { perMs }: Rate, nowMs: number): Usage =>
  usage.filter(([atMs]) => atMs + perMs > nowMs)

/**
 * Decides whether a call of `cost` units (at most `count`) is within the limit, and returns the decision with the updated
 * usage. If the call consumes nothing, the same `usage` object is returned.
 */
export function decide(
  usage: Usage,
  limit: Limit,
  cost: number,
  nowMs: number,
): { readonly allowance: Allowance; readonly usage: Usage } {
  const recent = withinWindow(usage, limit, nowMs)
  const left = limit.count - unitsOf(recent)
  const remaining = Math.max(left, 0)
  if (cost === 0) return { usage, allowance: { isAllowed: true, remaining, retryAfterMs: 0 } }
  if (cost <= left) {
    const allowance = { isAllowed: true, remaining: left - cost, retryAfterMs: 0 }
    return { usage: withEntry(recent, limit, cost, nowMs), allowance }
  }
  let missing = cost - left
  // Find the entry whose expiry frees enough units. There always is one: `cost` is at most `count`, so the entries hold
  // at least `missing` units.
  const [atMs] = recent.find(([, units]) => (missing -= units) <= 0)!
  const retryAfterMs = Math.ceil(atMs + limit.perMs - nowMs)
  return { usage, allowance: { isAllowed: false, remaining, retryAfterMs } }
}

/**
 * Adds a call to a key's usage history. Calls that are close in time are merged into one entry with the latest of their
 * timestamps. Their units can thus expire late but never early, so the key never exceeds its limit.
 */
function withEntry(usage: Usage, { count, perMs, isPaced }: Limit, cost: number, nowMs: number): Usage {
  if (isPaced) return [[nowMs - perMs + (perMs * cost) / count, count]]
  const [lastMs = 0, units] = usage.at(-1) ?? []
  const atMs = Math.max(Math.ceil(nowMs), lastMs)
  const sliceMs = count <= ENTRIES_MAX ? 1 : perMs / ENTRIES_MAX
  const isShared = units !== undefined && Math.floor(atMs / sliceMs) === Math.floor(lastMs / sliceMs)
  return isShared ? usage.with(-1, [atMs, units + cost]) : [...usage, [atMs, cost]]
}

/** Returns the TTL of a key's usage row: the time until its newest entry leaves the window and `untilMs` has passed, plus a margin. */
export const ttlOf = (usage: Usage, { perMs }: Rate, nowMs: number, untilMs = nowMs): number =>
  Math.min(
    Math.ceil(Math.max((usage.at(-1)?.[0] ?? 0) + perMs, untilMs) - nowMs) + EXPIRY_MARGIN_MS,
    limits.ttlMsMax,
  )
