import type { Misplaced, Names } from '../../foundation/check-names.ts'
import { described } from '../../foundation/described.ts'
import { DureError } from '../../foundation/errors.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { recordError, withDetachedSpan } from '../../tracing/in-span.ts'
import { BackgroundTask } from '../core/background-task.ts'
import { type BlockContext, pause } from '../core/block-context.ts'
import { checkOptionNames } from '../core/check-option-names.ts'
import { type Claim, claimOf } from '../core/claim/claim.ts'
import type { ClaimSession } from '../core/claim/claim-session.ts'
import { hasCode } from '../core/classify-error.ts'
import { errorText } from '../core/error-text.ts'
import { logOf } from '../core/monitor.ts'
import { checkLockName } from '../lock/lock-name.ts'
import { type Held, WaitQueues } from '../lock/wait-queues.ts'

export interface ElectOptions {
  /**
   * Told what the function throws; this process then lets another one lead, and stands again after a second. Without it such an error
   * ends the election, and `ended` rejects with it.
   */
  readonly onError?: ((error: unknown) => void) | undefined
}

const optionNames: Names<ElectOptions> = { onError: true }
const notInElections: Misplaced = { signal: 'close the candidate to end it: `await candidate.close()`' }

const AGAIN_MS = 1_000

/** A process that wants to lead, until it is closed. */
export interface Candidate extends AsyncDisposable {
  /** Whether this process leads now, as far as it can know. */
  readonly isLeading: boolean
  /** Settles when it was closed. Rejects with an error that nobody was told; when nobody awaits it either, Node ends the process. */
  readonly ended: Promise<void>
  /** Hands over at once: settles when the function has returned and another one may lead. */
  close(): Promise<void>
}

const closed = (name: string): DureError =>
  new DureError('closed', `this process does not stand for "${name}" any more: another one may lead`)

/**
 * See `Dure.elect`. A block that is built on an election passes its own `task`: failures of the election are then reported through that
 * task and retried, and the block closes it.
 */
export function elect(
  context: BlockContext,
  session: ClaimSession,
  name: string,
  lead: (lead: Claim) => unknown,
  options: ElectOptions = {},
  task?: BackgroundTask,
): Candidate {
  checkOptionNames(context, options, { call: 'dure.elect', names: optionNames, misplaced: notInElections })
  const { onError } = options
  checkLockName('election', name)
  if (typeof lead !== 'function') {
    refuseArgument(
      `asked to elect who runs ${described(lead)}`,
      'give a function; it runs while this process leads',
    )
  }
  if (onError !== undefined && typeof onError !== 'function') {
    refuseArgument(
      `onError is ${described(onError)}`,
      'give a function; it is told what the other one throws',
    )
  }
  const queues = new WaitQueues(context, '+election', session)
  const closing = new AbortController()
  const { signal } = closing
  let termOver: AbortSignal | undefined

  const where = `election ${name}`
  const campaign =
    task ?? new BackgroundTask(context, { where, action: 'campaign', worker: { kind: 'election', name } })

  const win = (): Promise<Held> => {
    // A new one each time: after an outage the store still has the place of the last term, and waiting behind it is no deadlock.
    const owner = context.runtime.random.id().toString(36)
    return queues.wait(name, { permits: 1, owner, isNested: false, signal, task: campaign })
  }

  const term = async (held: Held): Promise<void> => {
    const over = new AbortController()
    const end = (): void => over.abort(signal.aborted ? signal.reason : held.lease.signal.reason)
    const ends = [signal, held.lease.signal]
    for (const each of ends) each.addEventListener('abort', end, { once: true })
    if (ends.some(({ aborted }) => aborted)) end()
    termOver = over.signal
    try {
      await withDetachedSpan(context, { name: `lead ${name}` }, async (span) => {
        try {
          await lead(claimOf(context.store, held.rows, over.signal))
          // A function that has nothing more to do leads on: what it did counts until another one leads.
          if (!over.signal.aborted)
            await new Promise((resolve) => over.signal.addEventListener('abort', resolve, { once: true }))
        } catch (error) {
          // After the term has ended, an error is the handler's reaction to its signal.
          if (!over.signal.aborted) throw error
        }
        if (!signal.aborted) recordError(span, held.lease.signal.reason)
      })
    } finally {
      for (const each of ends) each.removeEventListener('abort', end)
      over.abort(closed(name))
      await queues.release(held)
    }
  }

  const run = async (): Promise<void> => {
    while (!signal.aborted) {
      let held: Held | undefined
      try {
        held = await win()
        await term(held)
      } catch (error) {
        if (signal.aborted || hasCode(error, 'closed')) return
        const delayMs = held === undefined ? campaign.failed(error) : AGAIN_MS
        if (held !== undefined) {
          const message = `${where}: the leader's handler threw, so this process resigned: ${errorText(error)}`
          logOf(context).error({ event: 'handler-error', where, err: error }, message)
        }
        if (held !== undefined || task === undefined) {
          if (onError === undefined) {
            campaign.stop(error)
            throw error
          }
          onError(error)
        }
        await pause(context.runtime, delayMs, signal)
      }
    }
  }

  // An election that an error has ended stays in `dure.health()` as failed, until it is closed.
  const ended = run().then(() => void (task ?? campaign.close()))
  const close = async (): Promise<void> => {
    closing.abort(closed(name))
    await ended.finally(() => task ?? campaign.close())
  }
  return {
    get isLeading() {
      return termOver?.aborted === false
    },
    ended,
    close,
    [Symbol.asyncDispose]: close,
  }
}
