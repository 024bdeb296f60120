import { utf8 } from '../../../foundation/bytes.ts'
import { DureError } from '../../../foundation/errors.ts'
import { getMany } from '../../../ports/key-value/get-many.ts'
import type { CallOptions, Operation } from '../../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { decodeJob } from '../../queue/job-rows.ts'
import { type Inbox, type Message, putInbox, readInbox, withMessage } from './inbox.ts'
import {
  moveInLine,
  placeOf,
  putInLine,
  type RunNote,
  readRun,
  readStep,
  rowKey,
  type StepNote,
} from './saga-rows.ts'

/** Others may change the saga at the same time, again and again. */
const TRIES_MAX = 100

/** A saga as somebody finds it who does not have it. */
interface Found {
  readonly run: RunNote
  readonly inbox: Inbox
  /** A worker has it, or had it until it died: then it can be told things, and nothing else can be changed. */
  readonly isHeld: boolean
}

interface Change {
  readonly inbox?: Inbox
  /** It goes on at once. */
  readonly run?: RunNote
  readonly more?: readonly Operation[]
}

/**
 * Changes a saga that this process does not have. Everything that was read is compared: its place in line, too, which a worker changes when it takes the saga. Undefined when
 * there is none.
 */
async function change<Answer>(
  { store, runtime }: BlockContext,
  saga: string,
  id: string,
  options: CallOptions | undefined,
  decide: (
    found: Found,
  ) => readonly [Change | undefined, Answer] | Promise<readonly [Change | undefined, Answer]>,
): Promise<Answer | undefined> {
  const runKey = rowKey(saga, 'run', id)
  for (let tries = 0; tries < TRIES_MAX; tries++) {
    const stored = await store.get(runKey, options)
    if (!stored.exists) return undefined
    const run = readRun(stored, `the saga ${saga}/${id}`)
    const placeKey = placeOf(saga, id, run)
    const [place, storedInbox] = await getMany(store, [placeKey, rowKey(saga, 'in', id)], options)
    // It was moved since.
    if (!place!.exists) continue
    const inbox = readInbox(saga, id, storedInbox!)
    const isHeld = decodeJob({ key: placeKey, ...place! }).by !== undefined
    const [wanted, answer] = await decide({ run, inbox: inbox.inbox, isHeld })
    if (wanted === undefined) return answer
    const operations: Operation[] = [...(wanted.more ?? [])]
    if (wanted.inbox !== undefined) operations.push(putInbox(inbox, wanted.inbox))
    if (wanted.run !== undefined) {
      const nowMs = Math.ceil(runtime.clock.wallMs())
      const { waitsFor: _, ...rest } = wanted.run
      const next: RunNote = { ...rest, dueAt: nowMs }
      operations.push({ kind: 'put', key: runKey, value: utf8(JSON.stringify(next)) })
      operations.push(...moveInLine(placeKey, putInLine(saga, id, next, nowMs)))
    }
    const comparisons = [
      { key: runKey, version: stored.version },
      { key: placeKey, version: place!.version },
      { key: inbox.key, version: inbox.version },
    ]
    if ((await store.commit({ comparisons, operations }, options)).committed) return answer
  }
  throw new DureError('overloaded', `the saga ${saga}/${id} changes all the time: try it again`, {
    retryable: true,
  })
}

/** Sends a message. False when there is no such saga, or when it has ended. `isTimed`: the message gets the time of the commit. */
export async function sendMessage(
  context: BlockContext,
  saga: string,
  id: string,
  message: Message,
  { key, isTimed, ...call }: CallOptions & { readonly key: string | undefined; readonly isTimed?: boolean },
): Promise<boolean> {
  const isSent = await change(context, saga, id, call, ({ run, inbox, isHeld }) => {
    if (run.phase === 'done' || run.phase === 'undone') return [undefined, false]
    const next = withMessage(
      inbox,
      isTimed ? { ...message, sentAt: Math.floor(context.runtime.clock.wallMs()) } : message,
      key,
      `${saga}/${id}`,
    )
    if (next === undefined) return [undefined, true]
    return [{ inbox: next, ...(!isHeld && run.phase === 'running' && { run }) }, true]
  })
  return isSent ?? false
}

/** Has it undone, whether it runs or is done. False when there is nothing to undo: there is no such saga, or it is undone already. */
export async function cancelSaga(
  context: BlockContext,
  saga: string,
  id: string,
  reason: string,
  call?: CallOptions,
): Promise<boolean> {
  const isCancelled = await change(context, saga, id, call, ({ run, inbox, isHeld }) => {
    const { phase, stuck, endedAt: _, ...rest } = run
    const undoing: RunNote = { ...rest, phase: 'undoing', error: reason }
    switch (phase) {
      case 'running':
        return [{ inbox: { ...inbox, cancel: reason }, ...(!isHeld && { run }) }, true]
      case 'stuck':
        return stuck?.phase === 'running' ? [{ run: undoing }, true] : [undefined, false]
      case 'done': {
        if (isHeld) throw removedNow(saga, id)
        return [{ run: undoing, more: [{ kind: 'delete', key: rowKey(saga, 'end', id) }] }, true]
      }
      case 'undoing':
      case 'undone':
        return [undefined, false]
    }
  })
  return isCancelled ?? false
}

/** Lets one go on that is stuck. False when it is not. */
export async function retrySaga(
  context: BlockContext,
  saga: string,
  id: string,
  call?: CallOptions,
): Promise<boolean> {
  const isRetried = await change(context, saga, id, call, ({ run }) => [
    goingOn(context, run),
    run.phase === 'stuck',
  ])
  return isRetried ?? false
}

/**
 * Takes a step as done: one that waits to be tried again has the result, one that could not be undone counts as undone. A saga that is stuck goes on. False when there is no such
 * step, or nothing of it is left to do.
 */
export async function skipStep(
  context: BlockContext,
  saga: string,
  id: string,
  step: string,
  result: unknown,
  call?: CallOptions,
): Promise<boolean> {
  const key = rowKey(saga, 'log', id, step)
  const isSkipped = await change(context, saga, id, call, async ({ run, isHeld }) => {
    const stored = await context.store.get(key, call)
    if (!stored.exists || run.phase === 'done' || run.phase === 'undone') return [undefined, false]
    if (isHeld) {
      refuseArgument(`a worker has ${saga}/${id} at the moment`, 'skip the step when it waits, or is stuck')
    }
    const note = readStep(stored, `the step ${step}`)
    const isUndoing = run.phase === 'undoing' || run.phase === 'stuck'
    if (isUndoing ? note.undo !== 'asked' : note.end !== undefined) return [undefined, false]
    const nowMs = context.runtime.clock.wallMs()
    if (!isUndoing && note.kind === 'sleep' && note.untilMs! <= nowMs) return [undefined, false]
    // `untilMs` is all that a worker of an earlier release reads of a sleep.
    const ended = { endedAt: nowMs, untilMs: Math.floor(nowMs), end: result === undefined ? {} : { result } }
    const next: StepNote = isUndoing ? { ...note, undo: 'done' } : { ...note, ...ended }
    const put: Operation = { kind: 'put', key, value: utf8(JSON.stringify(next)) }
    return [{ run: goingOn(context, run)?.run ?? run, more: [put] }, true]
  })
  return isSkipped ?? false
}

function goingOn({ runtime }: BlockContext, run: RunNote): { readonly run: RunNote } | undefined {
  const { stuck, ...rest } = run
  if (stuck === undefined) return undefined
  return { run: { ...rest, phase: stuck.phase, retriedAt: runtime.clock.wallMs() } }
}

const removedNow = (saga: string, id: string): DureError =>
  new DureError(
    'invalid',
    `the saga ${saga}/${id} ended long ago and is being removed: nothing of it can be undone`,
  )
