import { type ELDHistogram, monitorEventLoopDelay } from 'node:perf_hooks'
import type { Metric } from '../../metrics/metric.ts'

/**
 * How often the event-loop delay is sampled. Keep this long: the wake-ups account for most of an idle node's CPU time.
 */
const DELAY_INTERVAL_MS = 100

/** Process metrics: memory, CPU and event-loop delay. */
export class ProcessMetrics {
  readonly #delay: ELDHistogram = monitorEventLoopDelay({ resolution: DELAY_INTERVAL_MS })

  constructor() {
    this.#delay.enable()
  }

  /** Returns the current metrics. The event-loop delay covers the time since the previous call. */
  read(): Metric[] {
    const { rss, heapUsed, external } = process.memoryUsage()
    const { user, system } = process.cpuUsage()
    // Subtract the sampling interval, because Node records the whole time between two samples, not only the delay.
    const delaySeconds = (quantile: number) =>
      Math.max(0, this.#delay.percentile(quantile) - DELAY_INTERVAL_MS * 1e6) / 1e9
    const metrics: Metric[] = [
      {
        name: 'dure_process_uptime_seconds',
        help: 'Time since the process started.',
        kind: 'gauge',
        value: process.uptime(),
      },
      {
        name: 'dure_process_cpu_seconds_total',
        help: 'CPU time, user and system.',
        kind: 'counter',
        value: (user + system) / 1e6,
      },
      ...Object.entries({ resident: rss, heap: heapUsed, external }).map(
        ([kind, value]): Metric => ({
          name: 'dure_process_memory_bytes',
          help: 'Memory, by kind.',
          kind: 'gauge',
          value,
          labels: { kind },
        }),
      ),
      ...[50, 99, 100].map(
        (quantile): Metric => ({
          name: 'dure_event_loop_delay_seconds',
          help: 'Event-loop delay since the last scrape, sampled ten times a second.',
          kind: 'gauge',
          value: delaySeconds(quantile),
          labels: { quantile: quantile / 100 },
        }),
      ),
    ]
    this.#delay.reset()
    return metrics
  }

  close(): void {
    this.#delay.disable()
  }
}
