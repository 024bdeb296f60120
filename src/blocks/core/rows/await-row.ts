import { concatBytes } from '../../../foundation/bytes.ts'
import { checkNames, type Names } from '../../../foundation/check-names.ts'
import { described } from '../../../foundation/described.ts'
import { DureError } from '../../../foundation/errors.ts'
import type { KeyRange, ReadOptions, Stored } from '../../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import { BackgroundTask } from '../background-task.ts'
import { aborted, type BlockContext, type BlockRuntime, unlessAborted } from '../block-context.ts'
import { isTransient } from '../classify-error.ts'
import { retry } from '../retry.ts'
import type { Listener } from './shared-watch.ts'
import { waitForChange } from './wait-for-change.ts'

export interface AwaitOptions {
  /** How long to wait for a worker: as long as it takes by default, 0 to look once. */
  readonly waitMs?: number
  readonly signal?: AbortSignal
}

const awaitNames: Names<AwaitOptions> = { waitMs: true, signal: true }

/** A watch may end without a change. */
const LOOK_AGAIN_MS = 60_000
/** After this the store is asked: another process may have taken the work over. */
const KNOWN_WITHIN_MS = 250

interface Awaiting<Value> {
  /** Says what to do when it takes too long. */
  readonly timeoutMessage: (waitMs: number) => string | Promise<string>
  /** The value, if this process writes it soon: that saves the reads and the watch. */
  readonly localValue?: Promise<Value | undefined> | undefined
  /** Hears of changes by a watch that is shared with other callers. */
  readonly listen?: (() => Listener) | undefined
  /** Shortens the wait after the latest read, if the value also depends on rows outside the range. */
  readonly pollMs?: () => number | undefined
}

export const rangeOfRow = (key: Uint8Array): KeyRange => ({
  from: key,
  to: concatBytes([key, Uint8Array.of(0)]),
})

/** Waits until `read` finds what it looks for in a row, through failures of the store that pass. */
export async function awaitRow<Value>(
  context: BlockContext,
  key: Uint8Array,
  options: AwaitOptions = {},
  {
    read,
    ...awaited
  }: Awaiting<Value> & {
    readonly read: (stored: Stored) => Value | undefined
  },
): Promise<Value> {
  return awaitRange(context, rangeOfRow(key), options, {
    poll: async (call) => read(await context.store.get(key, call)),
    ...awaited,
  })
}

/** The same for what stands in several rows of a range. */
export async function awaitRange<Value>(
  context: BlockContext,
  range: KeyRange,
  options: AwaitOptions = {},
  {
    poll: readValue,
    timeoutMessage: late,
    localValue: known,
    listen,
    pollMs,
  }: Awaiting<Value> & {
    readonly poll: (call: ReadOptions) => Promise<Value | undefined>
  },
): Promise<Value> {
  checkNames('the options', options, awaitNames, { timeoutMs: { meant: 'waitMs' } })
  const { waitMs = Number.POSITIVE_INFINITY, signal = new AbortController().signal } = options
  if (typeof waitMs !== 'number' || !(waitMs >= 0)) {
    refuseArgument(`waitMs is ${described(waitMs)}`, 'use a number of milliseconds, 0 to look once')
  }
  const { store, runtime } = context
  const untilMs = runtime.clock.monotonicMs() + waitMs
  if (known !== undefined && waitMs > 0 && !signal.aborted) {
    const found = await within(runtime, known, Math.min(waitMs, KNOWN_WITHIN_MS), signal)
    if (found !== undefined) return found
  }
  const poll = async (): Promise<Value> => {
    for (;;) {
      if (signal.aborted) throw aborted(signal)
      using listener = listen?.()
      const from = await (listener ? unlessAborted(listener.from, signal) : store.cursor({ signal }))
      const found = await readValue({ signal })
      waitTask(context).succeeded()
      if (found !== undefined) return found
      const leftMs = untilMs - runtime.clock.monotonicMs()
      if (leftMs <= 0) throw new DureError('not-acquired', await late(waitMs), { retryable: true })
      const wait = { from, waitMs: Math.min(leftMs, pollMs?.() ?? LOOK_AGAIN_MS), signal }
      if (listener === undefined) await waitForChange(context, range, wait)
      else await unlessAborted(listener.waitForChange(wait.waitMs), signal)
    }
  }
  return await retry(runtime, poll, {
    signal,
    onFailure(error) {
      if (signal.aborted) throw aborted(signal)
      if (!isTransient(error) || runtime.clock.monotonicMs() > untilMs) throw error
      return waitTask(context).failed(error)
    },
  })
}

const waitTasks = new WeakMap<object, BackgroundTask>()

/** All callers that wait on one store share a task, so that an outage is logged once and not for each of them. */
function waitTask(context: BlockContext): BackgroundTask {
  const known = waitTasks.get(context.store)
  if (known !== undefined) return known
  const task = new BackgroundTask(context, { where: 'callers of result()', action: 'read results' })
  waitTasks.set(context.store, task)
  return task
}

/** Undefined when the time is over, the signal fires or the work fails. */
function within<Value>(
  runtime: BlockRuntime,
  work: Promise<Value>,
  waitMs: number,
  signal: AbortSignal,
): Promise<Value | undefined> {
  return new Promise((resolve) => {
    const end = (value?: Value): void => {
      timer.cancel()
      signal.removeEventListener('abort', giveUp)
      resolve(value)
    }
    const giveUp = (): void => end()
    const timer = runtime.timer(waitMs, giveUp)
    signal.addEventListener('abort', giveUp)
    work.then(end, giveUp)
  })
}
