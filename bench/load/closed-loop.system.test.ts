import { expect, onTestFinished, test, vi } from 'vitest'
import { text } from '../../src/foundation/bytes.ts'
import type { ContenderClient } from '../contenders/contender.ts'
import { runClosedLoop } from './closed-loop.ts'
import { drawValues, keyOf } from './keys.ts'
import type { Load } from './load.ts'

const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

/** Responds in the next event-loop iteration, and counts the calls. */
class FakeClient implements Pick<ContenderClient, 'put' | 'get' | 'close'> {
  readonly written = new Map<string, number>()
  underWay = 0
  mostUnderWay = 0
  calls = 0
  /** Every nth call is rejected; 0 for none. */
  readonly #refuseEvery: number
  readonly #onAnswer: (call: number) => void

  constructor(refuseEvery = 0, onAnswer: (call: number) => void = () => {}) {
    this.#refuseEvery = refuseEvery
    this.#onAnswer = onAnswer
  }

  async put(key: Uint8Array): Promise<void> {
    await this.#call()
    this.written.set(text(key), (this.written.get(text(key)) ?? 0) + 1)
  }

  async get(key: Uint8Array): Promise<boolean> {
    await this.#call()
    return this.written.has(text(key))
  }

  async close(): Promise<void> {}

  async #call(): Promise<void> {
    const call = ++this.calls
    this.underWay++
    this.mostUnderWay = Math.max(this.mostUnderWay, this.underWay)
    await turn()
    this.underWay--
    this.#onAnswer(call)
    if (this.#refuseEvery > 0 && this.calls % this.#refuseEvery === 0) throw new Error('refused on purpose')
  }
}

const load = (changes: Partial<Load>): Load => ({
  operation: 'put',
  inFlight: 8,
  warmUpMs: 0,
  measureMs: 10_000,
  operationsMax: 1_000,
  keys: 100,
  seed: 7,
  ...changes,
})

test('keys are 16 bytes and values 256', () => {
  expect(keyOf(0).length).toBe(16)
  expect(keyOf(999_999_999_999).length).toBe(16)
  expect(drawValues(2, 1).map((value) => value.length)).toEqual([256, 256])
})

test('a load stops after its operation count, and never exceeds its limit of calls in flight', async () => {
  const client = new FakeClient()
  const result = await runClosedLoop(client, load({}), [])
  expect(result.operations).toBe(1_000)
  expect(client.mostUnderWay).toBe(8)
  expect(client.underWay).toBe(0)
  expect(result.operationsPerSecond).toBeCloseTo((1_000 * result.operations) / result.measuredMs)
})

/** Each response takes `stepMs` on the test's clock. */
function clientOnClock(stepMs: (call: number) => number): FakeClient {
  vi.useFakeTimers({ toFake: ['performance'] })
  onTestFinished(() => void vi.useRealTimers())
  return new FakeClient(0, (call) => vi.advanceTimersByTime(stepMs(call)))
}

test('a load stops after its duration, and the warm-up is not counted', async () => {
  const client = clientOnClock(() => 1)
  const result = await runClosedLoop(client, load({ warmUpMs: 50, measureMs: 50, operationsMax: 1e9 }), [
    process.pid,
  ])
  expect([result.measuredMs, result.operations]).toEqual([50, 50])
  // 49 in the warm-up, the one that ends the measured time, and those in flight at that moment.
  expect(client.calls).toBe(49 + 50 + 8)
})

test.for([50, 49, 1])(
  'a load is measured for its full duration even if the process stalls at call %i',
  async (call) => {
    const client = clientOnClock((number) => (number === call ? 200 : 1))
    const result = await runClosedLoop(client, load({ warmUpMs: 50, measureMs: 50, operationsMax: 1e9 }), [])
    expect([result.measuredMs, result.operations]).toEqual([50, 50])
  },
)

test('a fill writes every key once, and retries refused writes', async () => {
  const client = new FakeClient(5)
  const result = await runClosedLoop(client, load({ operation: 'fill' }), [])
  expect(client.written.size).toBe(100)
  expect([...client.written.values()].every((times) => times === 1)).toBe(true)
  expect(result.operations).toBe(100)
  expect(result.errors).toBeGreaterThan(0)
  expect(result.firstError).toBe('refused on purpose')
})

test('a load stops after its duration even if the store refuses every call', async () => {
  const result = await runClosedLoop(new FakeClient(1), load({ measureMs: 50 }), [])
  expect(result.operations).toBe(0)
  expect(result.operationsPerSecond).toBe(0)
  expect(result.errors).toBeGreaterThan(0)
})

test('a read that does not find what was written is an error', async () => {
  const result = await runClosedLoop(new FakeClient(), load({ operation: 'get', measureMs: 50 }), [])
  expect(result.operations).toBe(0)
  expect(result.firstError).toMatch('a read did not find it')
})
