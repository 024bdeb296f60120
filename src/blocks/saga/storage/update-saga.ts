import { utf8 } from '../../../foundation/bytes.ts'
import { DureError } from '../../../foundation/errors.ts'
import { getMany } from '../../../ports/key-value/get-many.ts'
import type { CallOptions, Comparison, Operation } from '../../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { inCallOrder } from '../../core/call-order.ts'
import { rangeOfRow } from '../../core/rows/await-row.ts'
import { withoutRepeats } from '../../core/rows/commit-size.ts'
import { waitForChange } from '../../core/rows/wait-for-change.ts'
import { decodeLive } from '../../queue/handle/job-state.ts'
import { possibleKeys, withdraw } from '../../queue/job-moves.ts'
import { hashOf } from '../../queue/keys/group-rows.ts'
import type { Changes } from '../../transaction/participant.ts'
import { readRun, readStep } from './decode-rows.ts'
import { type Inbox, putInbox, readInbox } from './inbox.ts'
import { putRun } from './run-index.ts'
import { enqueueSaga, jobOfSaga } from './saga-queues.ts'
import { awaitsRepair, describeCleanup, hasFailed, type RunRecord, rowKey } from './saga-rows.ts'
import { asSkipped, asUndoSkipped } from './step-transitions.ts'

/** Limits the retries after conflicts with concurrent updates. */
export const ATTEMPTS_MAX = 100
/** Of concurrent repeats of an update, one commits in the first attempt, and the others change nothing in the second. */
const CONCURRENT_ATTEMPTS = 2
/** Long enough for another worker to recover a run whose worker has died. */
const SUSPENSION_WAIT_MS = 20_000

export interface RunCall extends CallOptions {
  /** Restricts the call to one run (see `RunRecord.runId`). Another run with the same id then counts as absent. */
  readonly identity?: string | undefined
}

/** The state of a saga, as read by a process that has not claimed it. */
export interface Snapshot {
  readonly run: RunRecord
  /** Holds while `run` is current. */
  readonly runRow: Comparison
  readonly inbox: Inbox
  /** Holds while `inbox` is current. */
  readonly inboxRow: Comparison
  /**
   * Whether a worker has claimed the saga, even if that worker has since died. If so, only the inbox may be changed.
   */
  readonly isClaimed: boolean
  /** The session of that worker, unless its claim has been taken from it. */
  readonly session: string | undefined
}

export interface Update {
  readonly inbox?: Inbox
  /** The saga's new state, allowed only while no worker has claimed it. Setting it makes the saga due immediately. */
  readonly run?: RunRecord
  /** When the saga is due instead. */
  readonly dueAt?: number
  readonly more?: readonly Operation[]
}

type Decide<Value> = (
  snapshot: Snapshot,
) => readonly [Update | undefined, Value] | Promise<readonly [Update | undefined, Value]>

/** Commits an update, and returns false after a conflict. */
export type Commit = (changes: Changes) => boolean | Promise<boolean>

/** The subject of a run's calls in `inCallOrder`. */
export const subjectOf = (saga: string, id: string): string =>
  `the run ${JSON.stringify(id)} of the saga ${saga}`

/**
 * Updates a saga without claiming it, by optimistic concurrency control. Returns undefined if the saga does not exist.
 *
 * After repeated conflicts, the updates of one process run in turn. Otherwise only one of them would commit in each round
 * of retries. An update with its own `commit` does not wait, because it is part of a transaction or of another update.
 */
export async function updateSaga<Value>(
  context: BlockContext,
  saga: string,
  id: string,
  { identity, ...given }: RunCall = {},
  decide: Decide<Value>,
  ownCommit?: Commit,
): Promise<Value | undefined> {
  const update = async (
    options: CallOptions,
    attemptsMax: number,
  ): ReturnType<typeof attemptUpdate<Value>> => {
    const commit = ownCommit ?? (async (changes) => (await context.store.commit(changes, options)).committed)
    for (let attempts = 0; attempts < attemptsMax; attempts++) {
      const ended = await attemptUpdate(context, saga, id, { identity, options, decide, commit })
      if (ended !== 'conflict') return ended
    }
    return 'conflict'
  }
  let ended = await update(given, ownCommit === undefined ? CONCURRENT_ATTEMPTS : ATTEMPTS_MAX)
  if (ended === 'conflict' && ownCommit === undefined) {
    const call = { subject: subjectOf(saga, id), request: undefined, options: given }
    ended = await inCallOrder(context, call, (_, options) =>
      update(options, ATTEMPTS_MAX - CONCURRENT_ATTEMPTS),
    )
  }
  if (ended === 'conflict') throw tooManyUpdates(saga, id)
  return ended.value
}

export const tooManyUpdates = (saga: string, id: string): DureError =>
  new DureError('overloaded', `the saga ${saga}/${id} had too many concurrent updates: retry the call`, {
    retryable: true,
  })

interface UpdateAttempt<Value> extends Pick<RunCall, 'identity'> {
  readonly options: CallOptions
  readonly decide: Decide<Value>
  readonly commit: Commit
}

/**
 * Reads a saga and commits its update once. The commit is also conditional on the saga's queue row, which changes when
 * a worker claims the saga. The value is undefined if the saga does not exist.
 */
export async function attemptUpdate<Value>(
  { store, runtime }: BlockContext,
  saga: string,
  id: string,
  { identity, options, decide, commit }: UpdateAttempt<Value>,
): Promise<{ readonly value: Value | undefined } | 'conflict'> {
  const runKey = rowKey(saga, 'run', id)
  const stored = await store.get(runKey, options)
  if (!stored.exists) return { value: undefined }
  const run = readRun(stored, `the saga ${saga}/${id}`)
  if (identity !== undefined && identity !== run.runId) return { value: undefined }
  const { queue, job } = jobOfSaga(saga, id, run, 0)
  const keys = possibleKeys(queue, job, job.group && hashOf(job.group))
  const [storedInbox, ...rows] = await getMany(store, [rowKey(saga, 'in', id), ...keys], options)
  const at = rows.findIndex(({ exists }) => exists)
  // The queue row's key is derived from the saga's state. If no such row exists, the saga changed after its state was
  // read, so start over.
  if (at === -1) return 'conflict'
  const queueRow = { key: keys[at]!, value: rows[at]!.value!, version: rows[at]!.version }
  const inbox = readInbox(saga, id, storedInbox!)
  const { job: waiting, session } = decodeLive(queueRow)
  const isClaimed = session !== undefined || waiting.losses !== undefined
  const runRow = { key: runKey, version: stored.version }
  const inboxRow = { key: inbox.key, version: inbox.version }
  const [update, value] = await decide({ run, runRow, inbox: inbox.inbox, inboxRow, isClaimed, session })
  if (update === undefined) return { value }
  const operations: Operation[] = [...(update.more ?? [])]
  if (update.inbox !== undefined) operations.push(putInbox(inbox, update.inbox))
  if (update.run !== undefined) {
    const nowMs = Math.ceil(runtime.clock.wallMs())
    const { waitsFor: _, ...rest } = update.run
    // A saga that is due already keeps its place in the queue.
    const next: RunRecord = {
      ...rest,
      dueAt: update.dueAt ?? (run.phase === rest.phase ? Math.min(run.dueAt, nowMs) : nowMs),
    }
    operations.push(...putRun(saga, id, next, run))
    if (run.phase !== next.phase || run.dueAt !== next.dueAt)
      operations.push(
        ...withoutRepeats([...withdraw(runtime, queue, waiting), ...enqueueSaga(saga, id, next, nowMs)]),
      )
  }
  const comparisons = [runRow, { key: queueRow.key, version: queueRow.version }, inboxRow]
  return (await commit({ comparisons, operations })) ? { value } : 'conflict'
}

/** Resumes a stuck saga that is due: its code may have changed, or its outage may have ended. */
export async function replayAgain(context: BlockContext, saga: string, id: string): Promise<void> {
  await updateSaga(context, saga, id, {}, ({ run: { stuck, ...run } }) => [
    stuck && run.dueAt <= context.runtime.clock.wallMs()
      ? { run: { ...run, phase: stuck.phase } }
      : undefined,
    undefined,
  ])
}

/** Makes a child saga due for removal, if it was kept only for its parent. */
export async function releaseChild(context: BlockContext, saga: string, id: string): Promise<void> {
  await updateSaga(context, saga, id, {}, ({ run, isClaimed }) => [
    run.isHeld && run.endedAt !== undefined && !isClaimed ? { run } : undefined,
    undefined,
  ])
}

/**
 * Completes a waiting step with `result`, or skips its compensation, and resumes the saga if it is stuck. Returns
 * false if the step does not exist or has nothing left to do.
 */
export async function skipStep(
  context: BlockContext,
  saga: string,
  id: string,
  step: string,
  result: unknown,
  call?: RunCall,
): Promise<boolean> {
  const key = rowKey(saga, 'log', id, step)
  await awaitSuspension(context, saga, id, call)
  const isSkipped = await updateSaga(context, saga, id, call, async ({ run, isClaimed }) => {
    const stored = await context.store.get(key, { signal: call?.signal, timeoutMs: call?.timeoutMs })
    if (!stored.exists || run.hasStaleSteps || run.phase === 'done' || run.phase === 'undone')
      return [undefined, false]
    if (isClaimed) {
      refuseArgument(
        `a worker is running the saga ${saga}/${id}`,
        'skip the step when the saga is suspended or stuck',
      )
    }
    const record = readStep(stored, step)
    const { phase, repair } = run
    const isRewinding = repair?.fromOrder !== undefined
    const isHeld = awaitsRepair(run)
    const isRetryingStep = run.stuck?.isRetrying && run.stuck.phase === 'running'
    const isUndoing = phase === 'undoing' || isRewinding || (phase === 'stuck' && !isHeld && !isRetryingStep)
    const isOpen = record.end === undefined || (isHeld && hasFailed(record))
    if (isUndoing ? record.undo !== 'asked' : !isOpen) return [undefined, false]
    if (isHeld && repair?.cleanup !== undefined)
      refuseArgument(`the step ${step} of ${saga}/${id} was not skipped`, describeCleanup(repair.cleanup))
    const nowMs = context.runtime.clock.wallMs()
    if (!isUndoing && record.kind === 'sleep' && record.untilMs! <= nowMs) return [undefined, false]
    const end = result === undefined ? {} : { result }
    const next = isUndoing ? asUndoSkipped(record) : asSkipped(record, { end, endedAt: nowMs })
    const put: Operation = { kind: 'put', key, value: utf8(JSON.stringify(next)) }
    return [{ run: resumed(context, run)?.run ?? run, more: [put] }, true]
  })
  return isSkipped ?? false
}

/** If the run waits in the memory of a worker, asks that worker to suspend it, and waits until it has. */
async function awaitSuspension(
  context: BlockContext,
  saga: string,
  id: string,
  call?: RunCall,
): Promise<void> {
  const { store, runtime } = context
  const suspendUntil = Math.ceil(runtime.clock.wallMs()) + SUSPENSION_WAIT_MS
  const signal = call?.signal ?? new AbortController().signal
  let wasInMemory = false
  for (let waitMs = SUSPENSION_WAIT_MS; waitMs > 0; waitMs = suspendUntil - runtime.clock.wallMs()) {
    const from = await store.cursor({ signal })
    const isClaimed = await updateSaga(context, saga, id, call, ({ run, inbox, isClaimed }) => {
      wasInMemory ||= isClaimed && run.inMemory !== undefined
      const mustAsk = wasInMemory && isClaimed && (inbox.suspendUntil ?? 0) < suspendUntil
      return [mustAsk ? { inbox: { ...inbox, suspendUntil } } : undefined, isClaimed]
    })
    if (!wasInMemory || !isClaimed) return
    await waitForChange(context, rangeOfRow(rowKey(saga, 'run', id)), { from, waitMs, signal })
  }
}

export function resumed({ runtime }: BlockContext, run: RunRecord): { readonly run: RunRecord } | undefined {
  const { stuck, ...rest } = run
  if (stuck === undefined) return undefined
  const failed = run.replayFailures?.failed
  return {
    run: {
      ...rest,
      phase: stuck.phase,
      repair: run.repair ?? (failed && { failed }),
      // Without a frontier, the repair sets one that leaves room for a fix of the failed steps.
      frontier: run.repair?.failed?.length ? undefined : run.frontier,
      replayFailures: undefined,
      holds: undefined,
      retriedAt: runtime.clock.wallMs(),
    },
  }
}

export const beingRemoved = (saga: string, id: string): DureError =>
  new DureError(
    'invalid',
    `the saga ${saga}/${id} is being removed, so it can no longer be compensated or restarted`,
  )
