import type { Probe } from './probe.ts'
import type { ServerReport } from './server-report.ts'

/**
 * A barrier is an object whose reads must see everything committed before it was created. This class finds a log
 * position of one primary that covers those commits.
 */
export class ReadBarriers {
  readonly #probe: Probe
  readonly #reports = new WeakMap<object, ServerReport>()
  #inFlight: Promise<unknown> = Promise.resolve()
  #next: Promise<ServerReport | undefined> | undefined

  constructor(probe: Probe) {
    this.#probe = probe
  }

  /** Returns the barrier's log position in `epoch`, or undefined if the server does not respond as its primary. */
  async positionOf(barrier: object, epoch: number): Promise<bigint | undefined> {
    const known = this.#reports.get(barrier)
    const report = known?.position.epoch === epoch ? known : await this.#nextReport()
    if (!report?.isPrimary || report.position.epoch !== epoch) return undefined
    this.#reports.set(barrier, report)
    return report.position.at
  }

  /** Callers share the next query, because the one in flight may predate their barriers. */
  #nextReport(): Promise<ServerReport | undefined> {
    this.#next ??= this.#inFlight.then(() => {
      this.#next = undefined
      // The regular poll reports an unreachable server.
      return this.#probe.report().catch(() => undefined)
    })
    this.#inFlight = this.#next
    return this.#next
  }
}
