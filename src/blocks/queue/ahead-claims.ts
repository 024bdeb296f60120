import type { Holder } from './job-rows.ts'

// The label of a claim that was made ahead has the concurrency of its worker. The store does not learn which of its jobs
// have started.

/** A job that was claimed ahead starts within this time, or goes back to the queue. */
export const AHEAD_WAIT_MS_MAX = 80

const MARK = /\*(\d+)@/

/** Marks the id of a claim as made ahead. */
export const markedAhead = (id: string, concurrency: number): string => `${id}*${concurrency}`

export const isClaimedAhead = ({ worker }: Holder): boolean => MARK.test(worker)

/** Finds the claimed jobs that exceed the concurrency of their worker, so that they are reported as waiting. */
export class SurplusClaims {
  readonly #countByWorker = new Map<string, number>()

  /** Call it once for each claimed job, in queue order. */
  includes({ worker: claim }: Holder): boolean {
    const worker = claim.split('.', 1)[0]!
    const count = (this.#countByWorker.get(worker) ?? 0) + 1
    this.#countByWorker.set(worker, count)
    return count > Number(MARK.exec(claim)?.[1] ?? Infinity)
  }
}
