import type { BlockContext } from '../core/block-context.ts'
import { frames } from './execution/call-frame.ts'
import { type Snapshot, updateSaga } from './storage/update-saga.ts'
import { type Wait, WaitGraph } from './wait-graph.ts'
import { mayWaitElsewhere } from './worker/local-workers.ts'

/** Most replies come sooner. The delay also limits how fast a worker takes on further runs that will wait too. */
const LEND_AFTER_MS = 100
/** The delay before a read of the awaited run doubles from the first to the second. */
const CHECK_MS_MIN = 1_000
const CHECK_MS_MAX = 8_000

/** For each client. */
const graphs = new WeakMap<object, WaitGraph>()

interface AwaitedRun {
  readonly saga: string
  readonly id: string
}

/**
 * Waits for a run's reply. If the caller is a step whose concurrency slot that run may need, directly or through the sagas that
 * it is waiting for, it offers that slot meanwhile. Otherwise the waiting steps could hold all slots, and deadlock. See DESIGN.md.
 */
export async function lendingSlot<Result>(
  context: BlockContext,
  awaited: AwaitedRun,
  waiting: Promise<Result>,
): Promise<Result> {
  const { store, runtime } = context
  const claimed = frames.getStore()?.handler?.claimed
  if (claimed === undefined) return waiting
  const graph = graphs.getOrInsertComputed(store, () => new WaitGraph())
  let regain: (() => void) | undefined
  const wait: Wait = { from: claimed.saga, to: awaited.saga, lend: () => (regain = claimed.lendSlot()) }
  graph.remember(wait)

  let hasEnded = false
  let previous: string | undefined
  const scheduleCheck = (delayMs: number): void => {
    timer = runtime.timer(delayMs, async () => {
      const position = graph.mayHideCycle(wait)
        ? await positionElsewhere(context, awaited, claimed.session)
        : undefined
      if (hasEnded) return
      graph.setStalled(wait, position !== undefined && position === previous)
      previous = position
      scheduleCheck(Math.min(2 * delayMs, CHECK_MS_MAX))
    })
  }
  let timer = runtime.timer(LEND_AFTER_MS, () => {
    graph.add(wait)
    scheduleCheck(CHECK_MS_MIN)
  })
  try {
    return await waiting
  } finally {
    hasEnded = true
    timer.cancel()
    graph.delete(wait)
    regain?.()
  }
}

/**
 * If another process may hold up the run, returns a string that changes whenever the run takes its next question. Returns
 * undefined if the run depends only on the workers of this process, whose session is `ownSession`.
 */
async function positionElsewhere(
  context: BlockContext,
  { saga, id }: AwaitedRun,
  ownSession: string | undefined,
): Promise<string | undefined> {
  const positionOf = ({ run, inbox, session }: Snapshot): string | undefined => {
    const isElsewhere = session === undefined ? mayWaitElsewhere(context, saga, run) : session !== ownSession
    if (!isElsewhere) return undefined
    return inbox.messages.find(({ replyTo }) => replyTo !== undefined)?.replyTo ?? ''
  }
  // The wait for the reply retries or reports the store's errors itself, and the next check reads again.
  return updateSaga(context, saga, id, {}, (snapshot) => [undefined, positionOf(snapshot)]).catch(
    () => undefined,
  )
}
