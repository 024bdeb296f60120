import { setTimeout } from 'node:timers/promises'

/** Settles after `delayMs`, or when the signal fires. */
export const pause = (delayMs: number, signal: AbortSignal): Promise<void> =>
  setTimeout(delayMs, undefined, { signal }).catch(() => undefined)
