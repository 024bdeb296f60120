import { DureError } from '../../../foundation/errors.ts'
import { getMany } from '../../../ports/key-value/get-many.ts'
import { relyOnOriginals, withoutRecording } from '../../../ports/key-value/handler-writes.ts'
import type { CallOptions, Operation } from '../../../ports/key-value/key-value-store.ts'
import type { Version } from '../../../ports/key-value/version.ts'
import type { AdmittedKind } from '../../core/admission/admit.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { type Attempt, type CombinedCall, combineInCallOrder } from '../../core/call-order.ts'
import { KEYS_MAX, type Message, withMessage } from './inbox.ts'
import { putReply, replyKey } from './replies.ts'
import type { RunRecord } from './saga-rows.ts'
import {
  ATTEMPTS_MAX,
  attemptUpdate,
  type Commit,
  type RunCall,
  type Snapshot,
  subjectOf,
  tooManyUpdates,
  type Update,
  updateSaga,
} from './update-saga.ts'

/** Each question with a key adds a row to the commit, which also needs room for the rows of the run. */
const QUESTIONS_PER_COMMIT = 100

const sendsTo = (saga: string): AdmittedKind => ({
  name: `sends to the saga ${saga}`,
  advice: 'send fewer, larger messages',
  requests: 4,
})

export interface SendCall extends RunCall {
  readonly key: string | undefined
  /** Whether to throw `ended` or `not-found` instead of returning false. */
  readonly mustArrive?: boolean
  /** Whether the send time is stored with the message. */
  readonly hasTimestamp?: boolean
  /** The message is dropped if `continueAsNew` has restarted the saga since this generation. */
  readonly generation?: number
  /** Replaces the function that commits the update, so that a caller can include the changes in its own commit. */
  readonly commit?: Commit
  /** Delivers the messages that come before this one. Combined sends share one call of it. */
  readonly deliverFirst?: (options: CallOptions) => Promise<unknown>
  /** The message is not committed before this has resolved. It must not reject. */
  readonly after?: Promise<unknown>
  /** Called with the run that has the message, and with the version of its commit unless it is a duplicate. */
  readonly onSent?: (run: RunRecord, version: Version | undefined) => void
}

interface Send extends SendCall {
  readonly message: Message
  conflicts: number
}

type Outcome = 'appended' | 'duplicate' | 'not-running' | { readonly error: unknown }

interface Target {
  readonly context: BlockContext
  readonly saga: string
  readonly id: string
}

/**
 * Sends a message to a saga. Returns false if the saga does not exist or has ended. The concurrent sends of a process
 * to one run share a commit, in the order of their calls.
 */
export async function sendMessage(
  context: BlockContext,
  saga: string,
  id: string,
  message: Message,
  call: SendCall,
): Promise<boolean> {
  const { signal, timeoutMs, commit, deliverFirst } = call
  const options = { signal, timeoutMs }
  const target = { context, saga, id }
  const request: Send = { ...call, message, conflicts: 0 }
  if (commit === undefined) {
    const kind = deliverFirst === undefined ? 'send' : 'deliver and send'
    // Only the application's sends deliver first. Those of workers must not wait behind a burst of them.
    const admittedAs = deliverFirst && sendsTo(saga)
    const queued = { subject: subjectOf(saga, id), kind, request, options, admittedAs }
    return combineInCallOrder(context, queued, sendTogether(target, deliverFirst))
  }
  const decide = (snapshot: Snapshot) => append(target, snapshot, [request], options)
  const [outcome = notRunning(target, request, 'not-found')] =
    (await updateSaga(context, saga, id, options, decide, commit)) ?? []
  if (typeof outcome === 'object') throw outcome.error
  return outcome !== 'not-running'
}

function sendTogether(target: Target, deliverFirst: SendCall['deliverFirst']): Attempt<Send, boolean> {
  const { context, saga, id } = target
  return async (calls, options) => {
    await withoutRecording(() => deliverFirst?.(options))
    let taken: readonly CombinedCall<Send, boolean>[] = []
    let found: Snapshot | undefined
    let version: Version | undefined
    const decide = (snapshot: Snapshot) => {
      found = snapshot
      taken = takeForOneCommit(calls)
      const sends = taken.map(({ request }) => request)
      return append(target, snapshot, sends, options)
    }
    const commit: Commit = async (changes) => {
      await Promise.all(taken.map(({ request }) => request.after))
      const result = await context.store.commit(changes, options)
      if (result.committed) version = result.version
      return result.committed
    }
    const ended = await attemptUpdate(context, saga, id, { options, decide, commit })
    const hasOnlyRead = ended !== 'conflict' && version === undefined && ended.value?.includes('duplicate')
    if (
      ended === 'conflict' ||
      (hasOnlyRead && !(await relyOnOriginals(context.store, [found!.inboxRow], options)))
    ) {
      for (const call of takeForOneCommit(calls))
        if (++call.request.conflicts === ATTEMPTS_MAX) call.reject(tooManyUpdates(saga, id))
    } else if (ended.value === undefined)
      for (const call of calls) settle(call, notRunning(target, call.request, 'not-found'))
    else
      for (const [at, outcome] of ended.value.entries()) {
        const call = taken[at]!
        if (outcome === 'appended' || outcome === 'duplicate')
          call.request.onSent?.(found!.run, outcome === 'appended' ? version : undefined)
        settle(call, outcome)
      }
  }
}

function settle(call: CombinedCall<Send, boolean>, outcome: Outcome): void {
  if (typeof outcome === 'object') call.reject(outcome.error)
  else call.resolve(outcome !== 'not-running')
}

function notRunning({ saga, id }: Target, { mustArrive }: Send, code: 'ended' | 'not-found'): Outcome {
  if (!mustArrive) return 'not-running'
  const problem =
    code === 'ended'
      ? 'has ended, so it receives no messages: its state shows how it ended'
      : 'does not exist or was removed: check the id, and start the run before you send a message'
  return { error: new DureError(code, `the saga ${saga}/${id} ${problem}`) }
}

/** The name of the reply row that deduplicates a send, if it is a question with an idempotency key. */
const replyOf = ({ key, message }: Send): string | undefined =>
  key === undefined ? undefined : message.replyTo

function takeForOneCommit(calls: Iterable<CombinedCall<Send, boolean>>): CombinedCall<Send, boolean>[] {
  const taken: CombinedCall<Send, boolean>[] = []
  let questions = 0
  for (const call of calls) {
    taken.push(call)
    if (replyOf(call.request) !== undefined && ++questions === QUESTIONS_PER_COMMIT) break
  }
  return taken
}

/** Returns the update that appends the messages, and the outcome that each would have if they were sent in turn. */
async function append(
  target: Target,
  { run, inbox: before, isClaimed }: Snapshot,
  sends: readonly Send[],
  options: CallOptions,
): Promise<readonly [Update | undefined, Outcome[]]> {
  const { context, saga, id } = target
  // A busy run forgets a question's key long before its reply expires.
  const mayForgetKeys = before.keys.length + sends.length > KEYS_MAX
  const asked = mayForgetKeys ? await readAsked(target, sends, options) : new Set<string>()
  const sentAt = Math.floor(context.runtime.clock.wallMs())
  const more: Operation[] = []
  let inbox = before
  const outcomes = sends.map((send): Outcome => {
    const { message, key, identity, generation, hasTimestamp } = send
    const reply = replyOf(send)
    if (identity !== undefined && identity !== run.runId) return notRunning(target, send, 'not-found')
    if (key !== undefined && inbox.keys.includes(key)) return 'duplicate'
    if (reply !== undefined && inbox.keys.length >= KEYS_MAX && asked.has(reply)) return 'duplicate'
    if (run.phase === 'done' || run.phase === 'undone') return notRunning(target, send, 'ended')
    if (generation !== undefined && generation !== (run.generation ?? 0)) return 'not-running'
    try {
      inbox = withMessage(inbox, hasTimestamp ? { ...message, sentAt } : message, key, `${saga}/${id}`)!
    } catch (error) {
      return { error }
    }
    if (reply !== undefined) {
      asked.add(reply)
      more.push(putReply(replyKey(saga, id, reply), { isPending: true }))
    }
    return 'appended'
  })
  if (inbox === before) return [undefined, outcomes]
  const woken = isClaimed ? undefined : asRunning(run)
  return [{ inbox, more, ...(woken && { run: woken }) }, outcomes]
}

/** Returns the names of the replies that exist or are pending. */
async function readAsked(
  { context, saga, id }: Target,
  sends: readonly Send[],
  options: CallOptions,
): Promise<Set<string>> {
  const names = [...new Set(sends.flatMap((send) => replyOf(send) ?? []))]
  const keys = names.map((name) => replyKey(saga, id, name))
  const rows = keys.length === 0 ? [] : await getMany(context.store, keys, options)
  return new Set(names.filter((_, at) => rows[at]!.exists))
}

/** Returns the state of a run that a message resumes, if it does. */
function asRunning({ stuck, ...run }: RunRecord): RunRecord | undefined {
  const phase = stuck?.isRetrying ? stuck.phase : run.phase
  return phase === 'running' ? { ...run, phase: 'running' } : undefined
}
