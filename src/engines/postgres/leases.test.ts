import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { Calls } from '../core/call.ts'
import type { Connections } from './connections.ts'
import { Leases } from './leases.ts'
import type { Writes } from './write/writes.ts'

const ANSWER_MS = 60

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

test('a long lease is kept on a server that answers too slowly for the short ones beside it', async () => {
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
  const leases = new Leases(connections as Connections, new Calls(), writes as Writes)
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
