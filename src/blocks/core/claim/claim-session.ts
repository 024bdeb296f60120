import { setMaxListeners } from 'node:events'
import { utf8 } from '../../../foundation/bytes.ts'
import { DureError } from '../../../foundation/errors.ts'
import type { Comparison } from '../../../ports/key-value/key-value-store.ts'
import type { Lease } from '../../../ports/key-value/lease.ts'
import { absent, type Version } from '../../../ports/key-value/version.ts'
import { BackgroundTask } from '../background-task.ts'
import type { BlockContext } from '../block-context.ts'
import { errorText } from '../error-text.ts'
import { logOf } from '../monitor.ts'
import { watchEventLoop } from './event-loop-watch.ts'

/** How long a claim outlives a process that is dead or cut off, by default. */
const LIVENESS_TIMEOUT_MS = 10_000

export interface Session {
  readonly lease: Lease
  /**
   * Compared by every write that takes something. A write that was given up, and may be on its way still, is kept from coming true later
   * by changing this row.
   */
  readonly fencingRow: Comparison
}

/**
 * What all claims of this process hang on: one lease, so that a lock costs one write to take and one to release. While keep-alives get
 * through they live, and when it is lost all are lost.
 */
export class ClaimSession {
  readonly #context: BlockContext
  #session: Promise<Session> | undefined
  /** What that has settled with. */
  #present: Session | undefined
  #renewing: Promise<void> | undefined
  #isClosed = false

  constructor(context: BlockContext) {
    this.#context = context
  }

  /** The one there is, without a wait. */
  get current(): Session | undefined {
    return this.#isClosed || this.#present?.lease.signal.aborted ? undefined : this.#present
  }

  /** The one there is, or a new one after it was lost. */
  async open(): Promise<Session> {
    if (this.#isClosed) throw new DureError('closed', 'the claims of this process were given up')
    if (this.current !== undefined) return this.current
    const present = this.#session
    const found = await this.#settled()
    if (found !== undefined && !found.lease.signal.aborted) return found
    if (this.#session === present && !this.#isClosed) this.#session = this.#begin()
    return this.#session!
  }

  /** When this settles, no write that compared the guard of `session` comes true any more. */
  async fence(session: Session): Promise<void> {
    while (!session.lease.signal.aborted && (await this.#settled()) === session) {
      // One at a time: of two the older version might be taken for the present one.
      await (this.#renewing ??= this.#renew(session).finally(() => (this.#renewing = undefined)))
    }
  }

  /** After a commit that found the guard at another version: by a renewal whose answer was lost, or because the session is over. */
  async recoverFromMismatch(session: Session, found: Version | undefined): Promise<void> {
    if (found === absent) await session.lease.release()
    else if (found !== session.fencingRow.version) await this.fence(session)
  }

  /**
   * Removes rows that hang on the lease. The lease may outlive their user, so `remove` is tried until it succeeds or the lease is over.
   * Resolves after the first try.
   */
  async removeLeasedRows(remove: () => Promise<unknown>): Promise<void> {
    const lease = this.current?.lease
    const task = new BackgroundTask(this.#context, {
      where: 'session',
      action: 'remove the rows of a closed worker',
    })
    const attempt = (): Promise<unknown> =>
      remove().then(
        () => task.succeeded(),
        (error: unknown) => {
          // The end of the lease removes the rows, too.
          if (lease?.signal.aborted !== false) return
          this.#context.runtime.timer(task.failed(error), () => void attempt())
        },
      )
    await attempt()
  }

  /** Ends all that hangs on it, for good. */
  async close(): Promise<void> {
    this.#isClosed = true
    const session = await this.#settled()
    await session?.lease.release()
  }

  /** Undefined if opening the session has failed: the caller of that `open` has the error. */
  #settled(): Promise<Session | undefined> | undefined {
    return this.#session?.catch(() => undefined)
  }

  async #renew({ lease, fencingRow: { key } }: Session): Promise<void> {
    const present = this.#session
    const { version } = await this.#context.store.put(key, utf8('null'), { lease })
    // Another one may have begun since.
    if (this.#session !== present) return
    this.#present = { lease, fencingRow: { key, version } }
    this.#session = Promise.resolve(this.#present)
  }

  async #begin(): Promise<Session> {
    const { store, runtime } = this.#context
    const ttlMs = this.#context.livenessTimeoutMs ?? LIVENESS_TIMEOUT_MS
    const lease = await store.lease({ ttlMs })
    // All claims of a process listen to it: a warning after ten of them would be wrong.
    setMaxListeners(0, lease.signal)
    const key = utf8(`+session\0${runtime.random.id().toString(36)}`)
    try {
      const { version } = await store.put(key, utf8('null'), { lease })
      this.#logLoss()
      watchEventLoop(this.#context, ttlMs, lease.signal)
      this.#present = { lease, fencingRow: { key, version } }
      return this.#present
    } catch (error) {
      // If the release fails as well, the lease expires by itself.
      void lease.release().catch(() => undefined)
      throw error
    }
  }

  /** A lease also ends when the store is closed. Only the next session shows that it was a loss. */
  #logLoss(): void {
    if (this.#present === undefined) return
    const err: unknown = this.#present.lease.signal.reason
    logOf(this.#context).warn(
      { event: 'session-lost', err },
      `this process lost its lease and has a new one; its jobs, locks and leaderships may have passed to other processes: ${errorText(err)}`,
    )
  }
}
