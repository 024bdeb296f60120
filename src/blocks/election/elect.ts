import { checkOptions, type Misplaced, type Names } from '../../foundation/check-names.ts'
import { detached } from '../../foundation/detached.ts'
import { DureError } from '../../foundation/errors.ts'
import { described } from '../../foundation/text/described.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import type { Timer } from '../../runtime/runtime.ts'
import { recordError, withDetachedSpan } from '../../tracing/in-span.ts'
import { BackgroundTask } from '../core/background-task.ts'
import { type BlockContext, pause, unlessAborted } from '../core/block-context.ts'
import { type Claim, claimOf } from '../core/claim/claim.ts'
import type { ClaimSession } from '../core/claim/claim-session.ts'
import { hasCode } from '../core/classify-error.ts'
import { errorText } from '../core/error-text.ts'
import { asHandler, type Closable, type CloseOptions, closable } from '../core/graceful-close.ts'
import { callHook, logOf, monitorOf } from '../core/monitor.ts'
import { checkLockName } from '../lock/lock-name.ts'
import type { Held } from '../lock/lock-request.ts'
import { WaitQueues } from '../lock/wait-queues.ts'
import type { Namespace } from '../lock/waiter.ts'

export interface ElectOptions {
  /**
   * Receives the errors that the leader's function throws, after this process has resigned. It also receives an error
   * that prevents campaigning, such as a missing role, which is then retried instead of rejecting `ended`.
   */
  readonly onError?: ((error: unknown) => void) | undefined
}

const optionNames: Names<ElectOptions> = { onError: true }
const notInElections: Misplaced = {
  signal: 'close the candidate to stop campaigning: `await candidate.close()`',
}

/** A block's own leader function returns this to end its term. The process then queues behind the other candidates. */
export const RESIGN = Symbol('resign')

const RESIGN_PAUSE_MS = 1_000
const OVERRUN_MS = 5_000
/** How long a candidate is `degraded` after its function has thrown. */
const DEGRADED_MS = 60_000

/** A process that campaigns for leadership until it is closed. */
export interface Candidate extends Closable {
  /** Whether this process is the leader, as far as it knows. */
  readonly isLeading: boolean
  /**
   * Resolves when the candidate is closed. Without `onError`, it rejects with an error that prevents campaigning, such
   * as a missing role. If that rejection is not handled, Node.js ends the process.
   */
  readonly ended: Promise<void>
  /**
   * Resigns, and aborts the leader's signal immediately. Resolves once the leader's function has returned or
   * `timeoutMs` has passed. From then on another process can lead, and this process's writes with `{ holding: lead }`
   * are rejected. The leader's function may await `close()` itself: that call resolves after a second, and another
   * process can lead once the function has returned.
   */
  close(options?: CloseOptions): Promise<void>
}

const closedError = (name: string): DureError =>
  new DureError(
    'closed',
    `this process is no longer a candidate for "${name}": another process may be the leader`,
  )

/**
 * Joins a leader election; see `Dure.elect`. A block that uses an election internally passes its own `task`, through
 * which election failures are reported and retried. That block must close the task itself, and decides how `dure.close`
 * ends the election.
 */
export function elect(
  context: BlockContext,
  session: ClaimSession,
  name: string,
  lead: (lead: Claim) => unknown,
  options: ElectOptions = {},
  task?: BackgroundTask,
  namespace: Namespace = '+election',
): Candidate {
  checkOptions('dure.elect', options, optionNames, notInElections)
  const { onError } = options
  checkLockName('election', name)
  if (typeof lead !== 'function') {
    refuseArgument(
      `the leader's function is ${described(lead)}`,
      'pass a function; it runs while this process is the leader',
    )
  }
  if (onError !== undefined && typeof onError !== 'function') {
    refuseArgument(
      `onError is ${described(onError)}`,
      'pass a function; it receives the errors of the leader’s function',
    )
  }
  const queues = new WaitQueues(context, namespace, session)
  const closing = new AbortController()
  const { signal } = closing
  /** Aborted when `close` stops waiting for the leader's function. */
  const abandoning = new AbortController()
  let termSignal: AbortSignal | undefined
  let recovery: Timer | undefined

  const where = `election ${name}`
  const campaign =
    task ?? new BackgroundTask(context, { where, action: 'campaign', worker: { kind: 'election', name } })

  const win = (): Promise<Held> => {
    // Use a new lock owner id for each campaign. After an outage, this process's lock row from its previous term may
    // still exist. With the same id, the process would seem to wait for itself, which is reported as a deadlock.
    const owner = context.runtime.random.id().toString(36)
    return queues.wait(name, { permits: 1, owner, isNested: false, signal, task: campaign })
  }

  const reportOverrun = (): void => {
    const message = `${where}: the leader's function still runs ${OVERRUN_MS / 1_000} s after the leadership was lost, and this process cannot lead again until it returns: stop when lead.signal fires`
    logOf(context).warn({ event: 'handler-overrun', where }, message)
    recovery?.cancel()
    campaign.degrade(new DureError('lease-lost', message))
  }

  const reportResignation = (error: unknown): void => {
    const message = `${where}: the leader's handler threw, so this process resigned: ${errorText(error)}`
    logOf(context).error({ event: 'handler-error', where, err: error }, message)
    if (task !== undefined) return
    campaign.degrade(error)
    recovery?.cancel()
    recovery = context.runtime.timer(DEGRADED_MS, () => campaign.restore())
  }

  const serveTerm = async (held: Held): Promise<void> => {
    const termEnd = new AbortController()
    let overrun: Timer | undefined
    const end = (): void => {
      if (!signal.aborted && task === undefined) overrun = context.runtime.timer(OVERRUN_MS, reportOverrun)
      termEnd.abort(signal.aborted ? signal.reason : held.lease.signal.reason)
    }
    const ends = [signal, held.lease.signal]
    for (const each of ends) each.addEventListener('abort', end, { once: true })
    if (ends.some(({ aborted }) => aborted)) end()
    termSignal = termEnd.signal
    try {
      await withDetachedSpan(context, { name: `lead ${name}` }, async (span) => {
        try {
          const leadership = claimOf(context.store, held.rows, termEnd.signal)
          const result = await unlessAborted(
            asHandler(() => lead(leadership), campaign),
            abandoning.signal,
          )
          if (result === RESIGN && !termEnd.signal.aborted) return
          // The process remains the leader after its function returns, until the term ends.
          if (!termEnd.signal.aborted)
            await new Promise((resolve) => termEnd.signal.addEventListener('abort', resolve, { once: true }))
        } catch (error) {
          // Ignore errors thrown after the leadership has ended: the leader's function is expected to throw when its
          // signal is aborted.
          if (!termEnd.signal.aborted) throw error
        }
        if (!signal.aborted) recordError(span, held.lease.signal.reason)
      })
    } finally {
      for (const each of ends) each.removeEventListener('abort', end)
      overrun?.cancel()
      if (overrun !== undefined) campaign.restore()
      termEnd.abort(closedError(name))
      await queues.release(held)
    }
  }

  const run = async (): Promise<void> => {
    while (!signal.aborted) {
      let held: Held | undefined
      try {
        held = await win()
        await serveTerm(held)
      } catch (error) {
        // While the lease lasts, a `closed` error of the application's function comes from another client.
        const isFromFunction = task === undefined && held?.lease.signal.aborted === false
        if (signal.aborted || (hasCode(error, 'closed') && !isFromFunction)) return
        const delayMs = held === undefined ? campaign.failed(error) : RESIGN_PAUSE_MS
        if (held !== undefined) reportResignation(error)
        // Like every worker, a candidate waits for the store's migration. `campaign` has reported it.
        const isPermanent = task === undefined && !hasCode(error, 'data-directory')
        if (held !== undefined || isPermanent) {
          // An error of a block's own function is a bug, which the next term would only repeat.
          if (onError === undefined && (held === undefined || task !== undefined)) {
            campaign.stop(error)
            throw error
          }
          const handled = onError?.(error)
          void callHook(context, { hook: 'onError', where }, () => handled)
        }
        await pause(context.runtime, delayMs, signal)
      }
    }
  }

  // If the election ends with an error, `dure.health()` keeps listing it as failed until the candidate is closed.
  const ended = detached(run)
    .finally(() => recovery?.cancel())
    .then(() => void (task ?? campaign.close()))
  let failure: { readonly error: unknown } | undefined
  const worker = closable(context, where, {
    owner: campaign,
    async stop() {
      closing.abort(closedError(name))
      // Save the error instead of throwing it, because `dure.close` calls this and must go on to close the store. The
      // candidate's own `close` rethrows it.
      await ended.catch((error: unknown) => (failure = { error }))
      if (task === undefined) campaign.close()
    },
    release: (reason) => abandoning.abort(reason),
  })
  if (task !== undefined) monitorOf(context).closables.delete(worker)
  const close = async (closeOptions?: CloseOptions): Promise<void> => {
    await worker.close(closeOptions)
    if (failure !== undefined) throw failure.error
  }
  return {
    get isLeading() {
      return termSignal?.aborted === false
    },
    ended,
    close,
    [Symbol.asyncDispose]: () => close(),
  }
}
