import type { Dure } from '../../../../app/dure.ts'
import { countQueues } from '../../../../blocks/queue/inspect.ts'
import { countOpenSagas } from '../../../../blocks/saga/inspect.ts'
import { inspectTopic, topicNames } from '../../../../blocks/topic/inspect.ts'
import { DureError } from '../../../../foundation/errors.ts'
import { internal } from '../../../../foundation/internal.ts'
import { NO_COUNTS, type StoreCounts } from '../../../ui/view/stores-overview.ts'

const TIMEOUT_MS = 10_000

/** Counts the totals of a store's overview (`totalsOf`), over all its queues, sagas and topics. */
export async function countStore(dure: Dure): Promise<StoreCounts> {
  const { context, log } = dure[internal]
  const call = { timeoutMs: TIMEOUT_MS, signal: AbortSignal.timeout(TIMEOUT_MS) }
  const counts = { ...NO_COUNTS }
  try {
    for await (const { waiting, running, failed } of countQueues(context, call)) {
      counts.jobs_waiting += waiting
      counts.jobs_running += running
      counts.dead_letters += failed
    }
    for (const { due, running, waiting, stuck } of (await countOpenSagas(context, call)).values()) {
      counts.sagas_open += due + running + waiting + stuck
      counts.sagas_stuck += stuck
    }
    for (const topic of await topicNames(dure[internal].context.store, call)) {
      for (const { events, deadLetters } of (
        await inspectTopic(dure[internal].context.store, log, topic, call)
      ).groups) {
        counts.events_behind += events
        counts.dead_letters += deadLetters
      }
    }
  } catch (cause) {
    if (!call.signal.aborted) throw cause
    throw new DureError('timeout', `the store was not counted within ${TIMEOUT_MS / 1_000} seconds`, {
      cause,
    })
  }
  return counts
}
