import { expect, test } from 'vitest'
import { SeededRandom } from '../../../runtime/seeded-random.ts'
import { AdaptiveLimit } from './adaptive-limit.ts'

/**
 * Simulates a service with a worker pool (10 ms per call by default), and a client that keeps as many calls in flight
 * as the adaptive concurrency limit allows.
 */
class Simulated {
  readonly reports: string[] = []
  readonly limit = new AdaptiveLimit({ max: 300, onSlow: (message) => this.reports.push(message) })
  workMs = (): number => 10
  /** The lowest concurrency limit reached during the last simulated run. */
  lowest = 0
  #nowMs = 0
  /** The time at which each worker becomes free. */
  #free: number[] = []
  #inFlight: { readonly startMs: number; readonly endMs: number }[] = []

  run(workers: number, forMs: number, wanted = 500): number {
    this.#free = Array.from({ length: workers }, (_, i) => this.#free[i] ?? this.#nowMs)
    this.lowest = this.limit.current
    for (const untilMs = this.#nowMs + forMs; this.#nowMs < untilMs;) {
      while (this.#inFlight.length < Math.min(this.limit.current, wanted)) this.#startCall()
      this.#inFlight.sort((one, other) => one.endMs - other.endMs)
      const { startMs, endMs } = this.#inFlight[0]!
      this.#nowMs = endMs
      this.limit.record(endMs, endMs - startMs, { inFlight: this.#inFlight.length, isFailure: false })
      this.#inFlight.shift()
      this.lowest = Math.min(this.lowest, this.limit.current)
    }
    return this.limit.current
  }

  #startCall(): void {
    const next = this.#free.indexOf(Math.min(...this.#free))
    const endMs = Math.max(this.#nowMs, this.#free[next]!) + this.workMs()
    this.#free[next] = endMs
    this.#inFlight.push({ startMs: this.#nowMs, endMs })
  }
}

test('the limit converges on the capacity of a service, and follows it down and up', () => {
  const service = new Simulated()
  const within = (limit: number, workers: number) => {
    expect([limit, limit >= workers, limit < 3 * workers]).toEqual([limit, true, true])
  }
  within(service.run(20, 3_000), 20)
  within(service.run(5, 3_000), 5)
  within(service.run(40, 4_000), 40)
})

test('the limit does not grow while it is unused', () => {
  const service = new Simulated()
  expect(service.run(100, 1_000, 5)).toBe(20)
})

test('failures lower the limit, and it recovers afterwards', () => {
  const limit = new AdaptiveLimit()
  let nowMs = 0
  const calls = (count: number, isFailure: boolean) => {
    for (let i = 0; i < count; i++) limit.record((nowMs += 10), 10, { inFlight: limit.current, isFailure })
  }
  calls(400, true)
  expect(limit.current).toBe(2)
  calls(400, false)
  expect(limit.current).toBeGreaterThan(20)
})

test('a steady load within the capacity of the service is never throttled', () => {
  const service = new Simulated()
  const random = new SeededRandom(1)
  service.workMs = () => 20 + 160 * random.next()
  service.run(20, 120_000, 15)
  expect(service.lowest).toBeGreaterThanOrEqual(15)
})

test.each([0.02, 0.1, 0.5])(
  'cache misses are not mistaken for queueing, and real queueing is still detected (miss rate %s)',
  (share) => {
    const service = new Simulated()
    const random = new SeededRandom(1)
    service.workMs = () => (random.next() < share ? 500 : 20)
    service.run(20, 120_000, 15)
    expect(service.lowest).toBeGreaterThanOrEqual(15)
    expect(service.run(20, 30_000)).toBeLessThan(60)
  },
)

test('ten minutes of overload do not become the baseline, and the normal load passes again afterwards', () => {
  const service = new Simulated()
  service.workMs = () => 200
  service.run(20, 30_000, 15)
  expect(service.run(20, 600_000)).toBeLessThan(40)
  expect(service.run(20, 30_000, 15)).toBeGreaterThanOrEqual(15)
})

test('a minute of fast failures does not lower the baseline latency', () => {
  const limit = new AdaptiveLimit()
  for (let nowMs = 0; nowMs < 75_000; nowMs += 10) {
    const isFailure = nowMs >= 10_000 && nowMs < 70_000
    limit.record(nowMs, isFailure ? 0.1 : 50, { inFlight: limit.current, isFailure })
  }
  expect(limit.current).toBeGreaterThan(20)
})

test('latency that is not caused by load is reported after 30 seconds at the lowest limit, and the limit is reset', () => {
  const service = new Simulated()
  service.run(50, 1_000, 30)
  service.workMs = () => 510
  expect([service.run(50, 30_000, 30), service.reports]).toEqual([2, []])
  expect(service.run(50, 30_000, 30)).toBeGreaterThanOrEqual(30)
  expect(service.reports).toEqual([
    expect.stringMatching(/^calls take 510 ms \(baseline \d\d ms\), even with a concurrency of 2/),
  ])
})
