import { Histogram } from '../measurement/histogram.ts'
import type { CallLoad, RateResult } from './load.ts'
import { ProcessorTime } from './processor-time.ts'

/** A closed loop: each caller, numbered from 0, makes its next call when the previous one returns. Rejects if a call fails. */
export async function measureCalls(
  call: (caller: number) => Promise<unknown>,
  load: CallLoad,
  serverPids: readonly number[],
): Promise<RateResult> {
  const waits = new Histogram()
  const measureFromMs = performance.now() + load.warmUpMs
  /** Counted from the first answer after the warm-up. */
  let measureToMs = Number.POSITIVE_INFINITY
  let processors: ProcessorTime | undefined
  const callOn = async (caller: number): Promise<void> => {
    for (let beganMs = performance.now(); beganMs < measureToMs;) {
      await call(caller)
      const nowMs = performance.now()
      if (nowMs >= measureFromMs && nowMs < measureToMs) {
        if (processors === undefined) {
          processors = new ProcessorTime(serverPids)
          measureToMs = nowMs + load.measureMs
        }
        waits.record(nowMs - beganMs)
      }
      beganMs = nowMs
    }
  }
  await Promise.all(Array.from({ length: load.inFlight }, (_, caller) => callOn(caller)))
  const elapsedMs = processors!.elapsedMs
  return {
    count: waits.count,
    perSecond: (waits.count * 1_000) / elapsedMs,
    p50Ms: waits.percentile(50),
    p99Ms: waits.percentile(99),
    ...processors!.cores(),
  }
}
