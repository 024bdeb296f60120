import type { Dure } from '../../app/dure.ts'

export const CALLS_PER_SECOND = 20
const EVERY_MS = 1_000 / CALLS_PER_SECOND
const TIMEOUT_MS = 2_000
/** How long calls are retained. Reports never ask for older ones. */
const KEPT_MS = 5 * 60_000

interface Call {
  readonly atMs: number
  readonly tookMs: number
  readonly isWell: boolean
}

/** What a caller observed during a time range. */
export interface CallStatistics {
  /** Rate of calls that got a response other than a server error. */
  readonly answeredPerSecond: number
  readonly failedShare: number
  readonly p99Ms: number
}

/**
 * Calls each service 20 times per second, regardless of latency, so that a report can show what callers experience.
 */
export class CallMeter {
  readonly #dure: Dure
  readonly #calls = new Map<string, Call[]>()
  readonly #timer: NodeJS.Timeout
  readonly #inFlight = new Set<Promise<void>>()

  constructor(dure: Dure, services: readonly string[]) {
    this.#dure = dure
    for (const service of services) this.#calls.set(service, [])
    this.#timer = setInterval(() => {
      for (const service of services) {
        const call = this.#call(service).finally(() => this.#inFlight.delete(call))
        this.#inFlight.add(call)
      }
    }, EVERY_MS)
  }

  /** Returns undefined if no call started in the time range. */
  async between(service: string, fromMs: number, toMs: number): Promise<CallStatistics | undefined> {
    // Calls that started in the range and are still in flight count too.
    await Promise.all(this.#inFlight)
    const calls = this.#calls.get(service)!.filter(({ atMs }) => atMs >= fromMs && atMs < toMs)
    if (calls.length === 0) return undefined
    const sorted = calls.map(({ tookMs }) => tookMs).sort((a, b) => a - b)
    const answered = calls.filter(({ isWell }) => isWell).length
    return {
      answeredPerSecond: (answered * 1_000) / (calls.length * EVERY_MS),
      failedShare: 1 - answered / calls.length,
      p99Ms: sorted[Math.ceil(sorted.length * 0.99) - 1]!,
    }
  }

  async close(): Promise<void> {
    clearInterval(this.#timer)
    await Promise.all(this.#inFlight)
  }

  async #call(service: string): Promise<void> {
    const atMs = performance.now()
    let isHealthy = false
    try {
      const response = await this.#dure.service(service).fetch('/', { timeoutMs: TIMEOUT_MS })
      await response.body?.cancel()
      isHealthy = response.status < 500
    } catch {
      // The error is only recorded as a failed call below, which is what a real caller would see.
    }
    const calls = this.#calls.get(service)!
    calls.push({ atMs, tookMs: performance.now() - atMs, isWell: isHealthy })
    if (calls[0]!.atMs < atMs - KEPT_MS) calls.splice(0, calls.length / 2)
  }
}
