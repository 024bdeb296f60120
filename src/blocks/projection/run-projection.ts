import { DureError } from '../../foundation/errors.ts'
import { internal } from '../../foundation/internal.ts'
import { checkResourceName } from '../../foundation/resource-name.ts'
import { described } from '../../foundation/text/described.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { checkWriteAccess } from '../core/check-write-access.ts'
import { hasCode } from '../core/classify-error.ts'
import type { Closable } from '../core/graceful-close.ts'
import { monitorOf, reportTrouble } from '../core/monitor.ts'
import { checkOnTrouble, type OnTrouble } from '../core/trouble.ts'
import { elect } from '../election/elect.ts'
import { EventStore } from '../event-store/event-store.ts'
import { electionOf } from '../keyspace/view-keyspace.ts'
import { waiterKey } from '../lock/waiter.ts'
import type { PublishedEvent } from '../topic/event.ts'
import { Topic } from '../topic/topic.ts'
import type { TopicContext } from '../topic/topic-context.ts'
import type { ProjectionTarget } from './projection-target.ts'
import { ProjectionTask } from './projection-task.ts'
import { Projector } from './projector.ts'

/** An event store with any state type. */
export interface EventSource<Event> extends Pick<EventStore<unknown, Event>, 'name' | 'upcast'> {}

export interface ProjectionSource<Data> {
  /** The source: a topic, or all streams of an event store. */
  readonly from: Topic<Data> | EventSource<Data>
  /**
   * Increase it whenever `handle` changes. The new version is built from the oldest retained event while readers still
   * see the previous one, and goes live when it has caught up.
   */
  readonly version: number
  /** Allows a version to be built although the oldest events of the source have been removed (default false). */
  readonly allowTrimmed?: boolean | undefined
  /** Called when the projection is stuck on an event that cannot be handled. Events are retried, and never skipped. */
  readonly onTrouble?: OnTrouble
}

const PROBE_TIMEOUT_MS = 1_000
/** Longer than a failover, after which this process would have started its own target. */
const COMPARE_TARGET_AFTER_MS = 30_000
const NAME_CHARACTERS_MAX = 50

export function checkSource<Data>(
  name: string,
  {
    from,
    version,
    allowTrimmed = false,
    onTrouble,
    handle,
  }: ProjectionSource<Data> & { readonly handle: unknown },
): void {
  checkResourceName('projection', name, NAME_CHARACTERS_MAX)
  if (!(from instanceof Topic || from instanceof EventStore)) {
    refuseArgument(`from is ${described(from)}`, 'pass the result of `dure.topic` or `dure.eventStore`')
  }
  if (!(Number.isSafeInteger(version) && version > 0)) {
    refuseArgument(`version is ${described(version)}`, 'use a whole number above 0')
  }
  if (typeof handle !== 'function') refuseArgument(`handle is ${described(handle)}`, 'pass a function')
  if (typeof allowTrimmed !== 'boolean')
    refuseArgument(`allowTrimmed is ${described(allowTrimmed)}`, 'use true or false')
  checkOnTrouble(onTrouble)
}

export const sourceOf = <Data>({ from }: ProjectionSource<Data>): Topic<Data> =>
  from instanceof EventStore ? (from as EventStore<unknown, Data>)[internal].topic : (from as Topic<Data>)

/** Runs a projection until the result is disposed. If several processes call it, one is elected per version. */
export async function runProjection<Data, Access>(
  context: TopicContext,
  name: string,
  options: ProjectionSource<Data> & {
    readonly target: ProjectionTarget<Access>
    readonly handle: (event: PublishedEvent<Data>, access: Access) => unknown
  },
): Promise<Closable> {
  const { version, target } = options
  const source = sourceOf(options)[internal]
  const election = electionOf({ name, version })
  await Promise.all([
    checkWriteAccess(context, [waiterKey('+election', election, ''), ...(target.probeKeys?.(version) ?? [])]),
    source.log
      .extent(source.name, { timeoutMs: PROBE_TIMEOUT_MS, allowPartial: true })
      .catch((error: unknown) => {
        // Only a missing permission fails the start. The running projector reports any other error, and retries.
        if (hasCode(error, 'forbidden')) throw error
      }),
  ])
  source.checkRetention()
  const task = new ProjectionTask(context, {
    version,
    target,
    stall: () => source.log.stallOf?.(source.name),
    where: `projection ${name}`,
    action: 'process events',
    worker: { kind: 'projection', name },
    onTrouble: options.onTrouble,
  })
  const projector = new Projector(context, task, { ...options, name, source })
  const candidate = elect(context, context.session, election, (claim) => projector.run(claim), {}, task)
  const { closables, idleProbes } = monitorOf(context)
  const probe = { where: `projection ${name}`, ifIdle: () => projector.ifIdle() }
  closables.add(candidate)
  idleProbes.add(probe)
  const compareTarget = async (): Promise<void> => {
    // The leader reports an unreachable store or database.
    if (!(await target.isBuiltElsewhere?.(version).catch(() => false))) return
    const error = new DureError(
      'invalid',
      'it is built in another database: use one projection name for each database',
    )
    reportTrouble(context, options.onTrouble, {
      kind: 'stuck',
      where: `projection ${name}`,
      error,
      summary: 'is not updated',
    })
  }
  const timer =
    target.isBuiltElsewhere && context.runtime.timer(COMPARE_TARGET_AFTER_MS, () => void compareTarget())
  void candidate.ended.finally(() => {
    timer?.cancel()
    closables.delete(candidate)
    idleProbes.delete(probe)
    task.close()
  })
  return candidate
}
