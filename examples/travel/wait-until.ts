import { setTimeout as sleep } from 'node:timers/promises'

const POLL_MS = 50
const TIMEOUT_MS = 120_000

/** Polls until the condition holds. `expectation` describes it in the error if it never does. */
export async function waitUntil(expectation: string, holds: () => Promise<boolean>): Promise<void> {
  const deadlineMs = performance.now() + TIMEOUT_MS
  while (!(await holds())) {
    if (performance.now() > deadlineMs)
      throw new Error(`waited ${TIMEOUT_MS / 1000} s in vain until ${expectation}: see the log lines above`)
    await sleep(POLL_MS)
  }
}
