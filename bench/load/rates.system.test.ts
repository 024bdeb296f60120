import { expect, onTestFinished, test, vi } from 'vitest'
import type { ContenderClient } from '../contenders/contender.ts'
import { FanOut } from './fan-out.ts'
import { grantLeases, keepAlive } from './keep-alives.ts'

/** Each answer takes 1 ms, and the fifth 200 ms: longer than warm-up and measured time together. */
function clientThatStandsStill(): ContenderClient {
  vi.useFakeTimers({ toFake: ['performance'] })
  onTestFinished(() => void vi.useRealTimers())
  let answers = 0
  let onChange: (value: Uint8Array) => void = () => {}
  const answer = async (): Promise<void> => {
    await new Promise((resolve) => setImmediate(resolve))
    vi.advanceTimersByTime(++answers === 5 ? 200 : 1)
  }
  return {
    grantLease: async () => ({}),
    keepAlive: answer,
    watch: async (_prefix: Uint8Array, _watchers: number, hand: typeof onChange) => void (onChange = hand),
    put: async (_key: Uint8Array, value: Uint8Array) => {
      await answer()
      onChange(value)
    },
  } as unknown as ContenderClient
}

const length = { warmUpMs: 20, measureMs: 50 }

test('keep-alives are measured for the full duration after the process stalls', async () => {
  const client = clientThatStandsStill()
  const leases = await grantLeases(client, 2)
  const { count } = await keepAlive(client, leases, { ...length, leases: 2, inFlight: 1 }, [])
  expect(count).toBe(50)
})

test('watchers are measured for the full duration after the process stalls', async () => {
  const fanOut = await FanOut.start(clientThatStandsStill(), 1)
  const load = { ...length, watchers: 1, underWay: 1, putEveryMs: 0, seed: 1 }
  const { count } = await fanOut.run(load, [])
  expect(count).toBe(49)
})
