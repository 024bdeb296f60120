import { setTimeout as sleep } from 'node:timers/promises'

const TIMEOUT_MS = 60_000
const POLL_MS = 20

/** Polls until `condition` is true, and throws if it is still false after a minute. */
export async function waitUntil(what: string, condition: () => boolean | Promise<boolean>): Promise<void> {
  const deadlineMs = Date.now() + TIMEOUT_MS
  while (!(await condition())) {
    if (Date.now() > deadlineMs) throw new Error(`timed out after a minute while waiting until ${what}`)
    await sleep(POLL_MS)
  }
}
