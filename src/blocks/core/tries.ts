import { described } from '../../foundation/described.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'

/** How often a job or an event was tried. */
export interface Tries {
  readonly counted: number
  /** While everything failed: these count for nothing, unless that lasts too long. */
  readonly spared?: number
  /** For the first time, in milliseconds since 1970. */
  readonly failedAt?: number
}

/** Longer than most outages last. What is hopeless cannot be told from an outage when nothing else is there, so it must end, too. */
export const OUTAGE_MS = 60 * 60_000

/** `tries` has the one that has just failed. `isResting`: everything fails. */
export function afterFailure(
  tries: Tries,
  { isResting, nowMs, outageMs = OUTAGE_MS }: FailureSurroundings,
): Required<Tries> {
  const { counted, spared = 0, failedAt = nowMs } = tries
  if (!isResting) return { counted, spared, failedAt }
  if (nowMs - failedAt < outageMs) return { counted: counted - 1, spared: spared + 1, failedAt }
  return { counted: counted + spared, spared: 0, failedAt }
}

interface FailureSurroundings {
  readonly isResting: boolean
  readonly nowMs: number
  readonly outageMs: number | undefined
}

export function checkOutageMs(outageMs: unknown): void {
  if (outageMs === undefined || (typeof outageMs === 'number' && outageMs >= 0)) return
  refuseArgument(`outageMs is ${described(outageMs)}`, 'use a number of milliseconds from 0')
}
