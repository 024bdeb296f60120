import type { LogPosition } from '../../ports/event-log/event-log.ts'
import { leaderless } from '../../ports/event-log/position.ts'
import { pause } from '../core/block-context.ts'
import { checkWriteAccess } from '../core/check-write-access.ts'
import { isTransient } from '../core/classify-error.ts'
import { WorkerSetup } from '../core/worker-setup.ts'
import { refuseIfEventsAreStored } from './event-store-topic.ts'
import { GroupSessions } from './group/membership/group-sessions.ts'
import { createGroup } from './group/storage/create-group.ts'
import type { GroupRows } from './group/storage/group-rows.ts'
import { StoredEventLog } from './stored-log/stored-event-log.ts'
import type { TopicContext } from './topic-context.ts'
import { checkGroupLocation, checkLocation, checkOtherGroup } from './topic-location.ts'

/** How long the setup may take before a read checks whether the store responds at all. */
const PROBE_AFTER_MS = 500
const PROBE_TIMEOUT_MS = 1_500

/**
 * Creates a consumer group, or checks that this process may join the existing one. If the store is down, it resolves
 * with an incomplete setup, which the member completes before it joins.
 */
export async function setUpGroup(
  context: TopicContext,
  rows: GroupRows,
  from: 'start' | 'now',
): Promise<WorkerSetup> {
  const { subscribing } = GroupSessions.of(context, context.session)
  const setup = new WorkerSetup(() => subscribing.run(() => createOrCheck(context, rows, from)))
  // A group that was created later at the end of the topic would miss the events that follow `subscribe`. And a remote
  // consumer must get the error as the response to its poll.
  if (from === 'now' || context.remote !== undefined) {
    await setup.complete()
    return setup
  }
  const turn = context.monitor?.turnToStart?.()
  if (turn !== undefined) await turn
  const attempt = setup.complete()
  const settled = new AbortController()
  const awaitOutage = async (): Promise<void> => {
    await pause(context.runtime, PROBE_AFTER_MS, settled.signal)
    if (settled.signal.aborted || !(await isStoreDown(context, rows))) await attempt
  }
  try {
    // If the attempt fails after the race, the member makes another one, and reports its error.
    await Promise.race([attempt, awaitOutage()])
  } catch (error) {
    if (!isTransient(error)) throw error
    // The errors of an external log reach the caller, because they may mean that its address is wrong.
    if (!(context.log instanceof StoredEventLog || (await isStoreDown(context, rows)))) throw error
  } finally {
    settled.abort()
  }
  return setup
}

const isStoreDown = ({ store }: TopicContext, rows: GroupRows): Promise<boolean> =>
  store.get(rows.logId, { timeoutMs: PROBE_TIMEOUT_MS }).then(() => false, isTransient)

async function createOrCheck(context: TopicContext, rows: GroupRows, from: 'start' | 'now'): Promise<void> {
  const { topic } = rows
  const extent = await context.log.extent(topic, { allowPartial: true })
  refuseIfEventsAreStored(context, topic, extent.end)
  const isExternal = !(context.log instanceof StoredEventLog)
  const start = async (): Promise<LogPosition> => {
    if (!isExternal) await checkOtherGroup(context.store, rows)
    // Only a new group needs the offsets of every partition.
    const whole = leaderless(extent.end).length === 0 ? extent : await context.log.extent(topic)
    return from === 'start' ? whole.start : whole.end
  }
  const isNew = await createGroup(context.store, rows, start, isExternal)
  if (!isNew)
    await Promise.all([checkWriteAccess(context, [rows.accessProbe]), checkGroupLocation(context, rows)])
  if (isExternal) await checkLocation(context, topic)
}
