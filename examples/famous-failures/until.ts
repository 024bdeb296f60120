import { setTimeout as sleep } from 'node:timers/promises'

const WAIT_MS = 30_000

/** Polls until `find` returns a truthy value. */
export async function until<Value>(
  what: string,
  find: () => Value | Promise<Value>,
): Promise<NonNullable<Value>> {
  for (const deadline = Date.now() + WAIT_MS; Date.now() < deadline; await sleep(20)) {
    const value = await find()
    if (value) return value
  }
  throw new Error(`waited ${WAIT_MS / 1_000} s for ${what}: see the logs in store/`)
}
