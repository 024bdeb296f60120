import { described } from '../../foundation/text/described.ts'
import { limits, refuseArgument } from '../../ports/key-value/limits.ts'

/** How much longer than its timeout a reservation must be kept. Half of this is the clock skew that a try tolerates. */
const SLACK_MS_MIN = 4 * 60_000
/** How long a record outlives the last accepted try. It covers that transaction, and skew between a participant's processes. */
const MARGIN_MS = 2 * 60_000

/** The retention of a reservation with `keepMs`. It is stored in the saga's input, and sent with every request. */
export interface Retention {
  readonly keepMs: number
  /** The time until which participants accept a try. No record of a hold expires before it. */
  readonly acceptUntilMs: number
}

/** A reservation's retention, as a participant applies it by its own clock. */
export interface HoldRetention {
  /** The time to live for the record of a hold that ends now. */
  ttlMs(): number
  /** Whether a hold without a record may have had one that has expired. */
  mayHaveExpired(): boolean
}

/** Validates the option `keepMs` of a reservation that times out at `untilMs`. */
export function retentionOf(
  keepMs: number,
  { timeoutMs, untilMs }: { readonly timeoutMs: number; readonly untilMs: number },
): Retention {
  const keepMsMin = timeoutMs + SLACK_MS_MIN
  if (!(Number.isFinite(keepMs) && keepMs >= keepMsMin && keepMs <= limits.ttlMsMax)) {
    refuseArgument(
      `keepMs is ${described(keepMs)}`,
      `use milliseconds from ${keepMsMin} (timeoutMs plus 4 minutes for delayed requests and clock skew) to ${limits.ttlMsMax}`,
    )
  }
  return { keepMs: Math.ceil(keepMs), acceptUntilMs: Math.ceil(untilMs - timeoutMs + keepMs - MARGIN_MS) }
}

export const retentionHeader = ({ keepMs, acceptUntilMs }: Retention): string =>
  `keep=${keepMs}, until=${acceptUntilMs}`

/** Parses the result of `retentionHeader`. Returns undefined if it is malformed or out of range. */
export function parseRetention(header: string, nowMs: () => number): HoldRetention | undefined {
  const match = /^keep=(\d{1,15}), ?until=(\d{1,15})$/.exec(header)
  if (match === null) return undefined
  const keepMs = Number(match[1])
  const acceptUntilMs = Number(match[2])
  if (keepMs < SLACK_MS_MIN || keepMs > limits.ttlMsMax) return undefined
  return {
    ttlMs() {
      // This exceeds `keepMs` only if the caller's clock is ahead of ours.
      const neededMs = Math.ceil(acceptUntilMs + MARGIN_MS - nowMs())
      return Math.min(Math.max(keepMs, neededMs), limits.ttlMsMax)
    },
    mayHaveExpired: () => nowMs() > acceptUntilMs,
  }
}
