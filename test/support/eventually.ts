import { expect, vi } from 'vitest'

/** Covers the 10 seconds for which a lease outlives a killed process, also on a busy machine. */
export const waitMs = 60_000

/** Like `expect.poll`, which cannot be called from a helper of concurrent tests. */
export function eventually(read: () => unknown) {
  const poll = (check: (found: unknown) => void) =>
    vi.waitFor(async () => check(await read()), { timeout: waitMs, interval: 100 })
  return {
    toEqual: (expected: unknown) => poll((found) => expect(found).toEqual(expected)),
    toMatchObject: (expected: object) => poll((found) => expect(found).toMatchObject(expected)),
  }
}
