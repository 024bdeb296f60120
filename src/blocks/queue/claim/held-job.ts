import type { Lease } from '../../../ports/key-value/lease.ts'
import type { BlockContext } from '../../core/block-context.ts'
import type { EndedSessions } from '../../core/claim/ended-sessions.ts'
import type { HeldClaim } from '../../core/claim/hold.ts'
import type { ClaimedJob } from './claim-writer.ts'

/** The claim on a job or a saga, as a `Hold` keeps it: by renewing the row of its ended session. */
export class HeldJob implements HeldClaim {
  readonly lease: Lease
  readonly #context: BlockContext
  readonly #sessions: EndedSessions
  readonly #job: ClaimedJob

  constructor(context: BlockContext, sessions: EndedSessions, job: ClaimedJob) {
    this.lease = job.lease
    this.#context = context
    this.#sessions = sessions
    this.#job = job
  }

  async renew(): Promise<boolean> {
    const { key, version, session } = this.#job
    await this.#sessions.renew(session, this.lease.ttlMs)
    return (await this.#context.store.get(key)).version === version
  }

  keep(): () => void {
    return this.#sessions.keep(this.#job)
  }
}
