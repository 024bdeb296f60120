import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { keepAliveAgeMs } from '../../ports/key-value/keep-alive-age.ts'
import { Calls } from '../core/call.ts'
import type { Connections } from './connections.ts'
import { Leases } from './leases.ts'
import type { Writes } from './write/writes.ts'

const ANSWER_MS = 60

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

/** Leases on a server that responds after `ANSWER_MS`. */
function slowLeases(): Leases {
  let granted = 0
  const connections: Partial<Connections> = {
    schema: '"dure"',
    queryVerified: (call, query) => connections.query!(call, query),
    query: async (call, { values = [] }) => {
      const ids = Array.isArray(values[0]) ? values[0] : [++granted]
      await call.pause(ANSWER_MS)
      if (call.remainingMs <= 0) throw call.timeoutError()
      return ids.map((id: number) => ({ id }))
    },
  }
  const writes: Partial<Writes> = { send: async () => ({}) }
  return new Leases(connections as Connections, new Calls(), writes as Writes)
}

test('a long lease is kept on a server that answers too slowly for the short ones beside it', async () => {
  const leases = slowLeases()
  const grant = async (ttlMs: number) => {
    const lease = leases.grant({ ttlMs })
    await vi.advanceTimersByTimeAsync(ANSWER_MS)
    return lease
  }
  const long = await grant(600)
  let short = await grant(150)
  for (let i = 0; i < 20; i++) {
    const next = await grant(150)
    await short.release()
    short = next
  }
  expect(long.signal.aborted).toBe(false)
  await leases.close(100)
})

test('the keep-alive age counts from the sending of the latest acknowledged keep-alive', async () => {
  const leases = slowLeases()
  const granting = leases.grant({ ttlMs: 3_000 })
  await vi.advanceTimersByTimeAsync(ANSWER_MS)
  const lease = await granting
  expect(keepAliveAgeMs(lease)).toBe(ANSWER_MS)
  // The first keep-alive is sent after a third of the TTL, and is now in flight.
  await vi.advanceTimersByTimeAsync(1_010)
  expect(keepAliveAgeMs(lease)).toBe(ANSWER_MS + 1_010)
  await vi.advanceTimersByTimeAsync(90)
  expect(keepAliveAgeMs(lease)).toBe(100)
  await leases.close(100)
})
