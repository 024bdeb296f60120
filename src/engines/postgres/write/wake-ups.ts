import { text } from '../../../foundation/bytes.ts'
import { DureError } from '../../../foundation/errors.ts'
import type { StagedCommits } from '../../../ports/key-value/sql-transaction.ts'
import { Call } from '../../core/call.ts'
import type { Connections } from '../connections.ts'
import { hexOf } from '../entry-row.ts'

/** The row of a job without a key. The match is the prefix by which the watches of its queue are registered. */
const JOB_ROW = /^\+queue\0[^\0]+\0(?=job\0)/
const CALL_MS = 1_000
/** How long to stop asking after no worker was waiting. */
const PAUSE_MS = 1_000

/** Returns the key of the job's row, if these writes only add one job without a key. Among several, a worker must look for the most urgent. */
export function newJobOf({ commits, fence }: StagedCommits): Uint8Array | undefined {
  const first = commits[0]?.operations[0]
  return fence === undefined && commits.length === 1 && first?.kind === 'put' && JOB_ROW.test(text(first.key))
    ? first.key
    : undefined
}

/**
 * Notifies a waiting worker of a job that an application's transaction has staged. The worker's claim applies the
 * staged row, which saves a commit, a read of the change feed and a scan.
 */
export class WakeUps {
  readonly #connections: Connections
  #pausedUntilMs = 0

  constructor(connections: Connections) {
    this.#connections = connections
  }

  /** Returns whether a client was notified. One request is in flight at a time, because a busy producer's drains serve many jobs. */
  async wake(key: Uint8Array): Promise<boolean> {
    if (performance.now() < this.#pausedUntilMs) return false
    this.#pausedUntilMs = Number.POSITIVE_INFINITY
    let isNotified = false
    try {
      const prefix = Buffer.from(JOB_ROW.exec(text(key))![0])
      const [row] = await this.#connections.query(new Call(CALL_MS), {
        text: `select ${this.#connections.schema}.wake_worker(decode($1, 'hex'), decode($2, 'hex')) as is_notified`,
        values: [hexOf(prefix), hexOf(key)],
      })
      isNotified = row!.is_notified === true
    } catch (error) {
      // The caller drains instead, and a later read or write reports the error if it persists.
      if (!(error instanceof DureError)) throw error
    } finally {
      this.#pausedUntilMs = isNotified ? 0 : performance.now() + PAUSE_MS
    }
    return isNotified
  }
}
