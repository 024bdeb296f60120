import { type BlockContext, pause } from '../../../blocks/core/block-context.ts'
import type { Claim } from '../../../blocks/core/claim/claim.ts'
import { Monitor } from '../../../blocks/core/monitor.ts'
import type { Queue } from '../../../blocks/queue/queue.ts'
import type { RemoteJob } from '../../../blocks/queue/remote/remote-types.ts'
import { DureError } from '../../../foundation/errors.ts'

/** The lease is shorter than the slow handlers, so that some try to complete their job just as the lease expires. */
const CLAIM_OPTIONS = { max: 3, waitMs: 1_000, leaseMs: 500, attempts: 1_000, backoffMs: 20 } as const
const CALL = { timeoutMs: 2_000 } as const
const RETRY_MS = 100
const HEARTBEAT_AFTER_MS = 100
const FAILURE_RATE = 0.15
const POLLS_PER_QUEUE = 2

/** A job handler. It receives the claim (proof that this attempt owns the job) to use in its transactions. */
type Handler = (job: RemoteJob<number>, claim: Claim) => Promise<void>

/** The workers of one process that use the pull API, as HTTP workers do. */
export class RemoteWorkers implements AsyncDisposable {
  /**
   * The context with which to create these workers' queues. Its monitor tracks each queue's job dispatcher, so that the
   * dispatchers can be closed later.
   */
  readonly context: BlockContext & { readonly monitor: Monitor }
  readonly #stopping = new AbortController()
  readonly #loops: Promise<void>[] = []

  constructor({ store, runtime }: BlockContext) {
    this.context = { store, runtime, monitor: new Monitor(runtime.logger) }
  }

  work(queue: Queue<number>, handler: Handler): void {
    for (let count = 0; count < POLLS_PER_QUEUE; count++) this.#loops.push(this.#poll(queue, handler))
  }

  /** Aborts the polls, and waits for the handlers. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#stopping.abort()
    await Promise.all(this.#loops)
    await Promise.all([...this.context.monitor.closables].map((each) => each.close(CALL)))
  }

  async #poll(queue: Queue<number>, handler: Handler): Promise<void> {
    const { signal } = this.#stopping
    while (!signal.aborted) {
      const jobs = await unlessFaulted(queue.remote.claim({ ...CLAIM_OPTIONS, signal }))
      if (jobs === undefined) await pause(this.context.runtime, RETRY_MS, signal)
      else await Promise.all(jobs.map((job) => unlessFaulted(this.#attempt(queue, job, handler))))
    }
  }

  async #attempt({ remote }: Queue<number>, job: RemoteJob<number>, handler: Handler): Promise<void> {
    const { runtime } = this.context
    if (runtime.random.next() < FAILURE_RATE)
      return void (await remote.fail([{ ...job, error: 'a test' }], CALL))
    const claim = await remote.attach(job, CALL)
    const heartbeat = async (): Promise<void> => {
      await pause(runtime, HEARTBEAT_AFTER_MS)
      await remote.heartbeat([{ ...job, progress: job.attempt }], CALL)
    }
    await Promise.all([unlessFaulted(handler(job, claim)), unlessFaulted(heartbeat())])
  }
}

/**
 * Resolves to undefined if `call` fails because of a store fault or because the job's claim was lost. Both errors are
 * expected, and the job runs again when its lease expires.
 */
function unlessFaulted<Value>(call: Promise<Value>): Promise<Value | undefined> {
  return call.catch((error: unknown) => {
    if (error instanceof DureError && error.code !== 'invalid') return undefined
    throw error
  })
}
