import { text } from '../../foundation/bytes.ts'
import type { CallOptions } from '../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import type { BlockContext } from '../core/block-context.ts'
import { checkWriteAccess } from '../core/check-write-access.ts'
import { savedKeysKey } from '../core/saved-keys.ts'
import { hasAbortedHandler, OVERRUN } from '../queue/aborted-handlers.ts'
import { forgetKey } from '../queue/activity/record-activity.ts'
import { purgeKey } from '../queue/handle/purge-key.ts'
import { callbackRange } from '../queue/job-callback.ts'
import { jobKey, rowKey as queueKey } from '../queue/job-rows.ts'
import {
  checkPurge,
  deleteEndedJobs,
  findOpenJob,
  type PurgeOptions,
  purgeNames,
} from '../queue/purge-jobs.ts'
import { keyScopeOfSaga } from './controls.ts'
import { type SagaSummary, sagaNames, summaryOf } from './inspect.ts'
import { haltRequestKey } from './storage/cancel-run.ts'
import { isStep, readStep } from './storage/decode-rows.ts'
import { deleteRows } from './storage/delete-rows.ts'
import { childId, stepKey, stepWorkId } from './storage/derived-ids.ts'
import { callbackPrefix, jobIdPrefix, tokenPrefix } from './storage/fan-out.ts'
import { type FoundRun, readRuns } from './storage/find-runs.ts'
import { deliverIncoming } from './storage/incoming.ts'
import { markRemoving, removeRun } from './storage/remove-run.ts'
import { unpackOverflows } from './storage/repair-index.ts'
import { jobOfSaga } from './storage/saga-queues.ts'
import { hasFailed, isRunOf, logRange, NEVER, rowKey, type StepRecord, stepOf } from './storage/saga-rows.ts'
import { stopKey } from './storage/stop-request.ts'
import {
  deleteTombstone,
  isChildOf,
  queuesOf,
  scanChildren,
  scanWithTombstones,
} from './storage/tombstone.ts'

export interface PurgedRuns {
  /** The number of deleted runs, including children. */
  readonly runs: number
  /** The number of deleted jobs of `steps.jobs`. */
  readonly jobs: number
  /** The runs with the key that stay, and why. */
  readonly kept: readonly (Pick<SagaSummary, 'id' | 'state'> & { readonly reason: string })[]
}

/** A run with everything that it has started. */
interface RunTree extends FoundRun {
  readonly children: readonly RunTree[]
  /** Each `token` is that of a fan-out, or the prefix of several. */
  readonly fanOuts: readonly { readonly queue: string; readonly token: string }[]
  /** The records of the idempotency keys that its failed attempts may have saved. */
  readonly savedKeys: readonly Uint8Array[]
}

export interface Purge {
  readonly context: BlockContext
  readonly key: string
  readonly call: CallOptions
  readonly counts: { runs: number; jobs: number }
  /** The keys of deleted runs, by the queues whose statistics may name them. A fan-out's jobs inherit these keys. */
  readonly keysByQueue: Map<string, Set<string>>
}

/** Scans all runs, because tombstones are not in the index. */
export async function purgeSaga(
  context: BlockContext,
  saga: string,
  options: PurgeOptions,
): Promise<PurgedRuns> {
  const call = checkPurge('saga.purge', options, purgeNames)
  const { key } = options
  const queues = await queuesOf(context.store, saga, call)
  const keysByQueue = new Map(queues.map((queue) => [queue, new Set([key])]))
  const purge: Purge = { context, key, call, keysByQueue, counts: { runs: 0, jobs: 0 } }
  const kept: PurgedRuns['kept'][number][] = []
  await checkWriteAccess(context, [rowKey(saga, 'run')])
  for await (const listed of scanWithTombstones(context.store, saga, '', call)) {
    if (listed.run.group !== key) continue
    const found = await readAgain(purge, listed)
    if (found?.run.group !== key) continue
    const reason = (await neededBy(purge, found)) ?? (await purgeTree(purge, found))
    if (reason !== undefined) kept.push({ id: found.id, state: summaryOf(context, found).state, reason })
  }
  // An overflow row may name the deleted runs.
  await unpackOverflows(context.store, saga, call)
  await forgetKeys(purge)
  // Ending a pause would resume the runs that the caller is about to stop.
  if (kept.length === 0) await purgeKey(keyScopeOfSaga(context, saga), key, call)
  return { ...purge.counts, kept }
}

export async function forgetKeys({ context, call, keysByQueue }: Purge): Promise<void> {
  for (const [queue, keys] of keysByQueue) for (const key of keys) await forgetKey(context, queue, key, call)
}

/** Deletes a run with its descendants and jobs, if all have ended. Otherwise it returns why the run stays. */
export async function purgeTree(purge: Purge, found: FoundRun): Promise<string | undefined> {
  const tree = await readTree(purge, found)
  return typeof tree === 'string' ? tree : deleteTree(purge, tree)
}

export const readOne = async (
  { context, call }: Purge,
  saga: string,
  id: string,
): Promise<FoundRun | undefined> => (await readRuns(context.store, saga, [id], call).next()).value

/** A completed run must stay if a transaction has cancelled it, so this applies such a cancellation first. */
async function readAgain(purge: Purge, found: FoundRun): Promise<FoundRun | undefined> {
  if (found.isTombstone) return found
  await deliverIncoming(purge.context, found.saga, { ...purge.call, id: found.id })
  return readOne(purge, found.saga, found.id)
}

const hasEnded = ({ run }: FoundRun): boolean => run.phase === 'done' || run.phase === 'undone'

/** Earlier releases record neither the child of a step, nor the parent of a child that has ended. */
const mayHaveChild = ({ untilMs, undo, jobs }: StepRecord): boolean =>
  untilMs === NEVER && undo !== undefined && jobs === undefined

/** Returns why a run must stay, if one of its ancestors has not ended. */
async function neededBy(purge: Purge, child: FoundRun): Promise<string | undefined> {
  const parent = hasEnded(child) && !child.isTombstone ? await readParent(purge, child) : undefined
  if (parent === undefined) return undefined
  return hasEnded(parent) ? neededBy(purge, parent) : `the saga ${parent.saga}/${parent.id} still needs it`
}

export async function readParent(purge: Purge, { id, run }: FoundRun): Promise<FoundRun | undefined> {
  const { store } = purge.context
  const { owner } = run
  if (owner !== undefined) {
    const parent = await readOne(purge, owner.saga, owner.id)
    const isSame = parent && isRunOf(owner, parent.run)
    return isSame && parent.run.generation === owner.generation ? parent : undefined
  }
  if (!run.isOwnerUnknown) return undefined
  for (const { index, 0: separator } of id.matchAll(/(#\d+)?\//g)) {
    const [parentId, step] = [id.slice(0, index), id.slice(index + separator.length)]
    for await (const saga of step === '' ? [] : sagaNames(store, purge.call)) {
      const row = await store.get(rowKey(saga, 'log', parentId, step), purge.call)
      if (row.exists && mayHaveChild(readStep(row, step, `${saga}/${parentId}`)))
        return readOne(purge, saga, parentId)
    }
  }
  return undefined
}

/** Finds the children and jobs of a run. If any of them has not ended, returns that as the reason to keep the run. */
async function readTree(purge: Purge, found: FoundRun): Promise<RunTree | string> {
  const { context, call } = purge
  const { saga, id, run } = found
  if (!hasEnded(found)) return `the saga ${saga}/${id} has not ended`
  const steps = new Map<string, StepRecord>()
  const journal = { ...logRange(saga, id), from: rowKey(saga, 'log', id, '\0') }
  // The id of a tombstone may belong to another run by now.
  for await (const row of found.isTombstone ? [] : context.store.range(journal, call))
    try {
      if (isStep(stepOf(row.key))) steps.set(stepOf(row.key), readStep(row, stepOf(row.key)))
    } catch {
      // A malformed step must not keep its run. The run's own row also leads to its children and jobs.
    }
  // The prefix also finds the jobs of steps that are no longer in the journal.
  const token = tokenPrefix(run)
  const fanOuts: RunTree['fanOuts'][number][] = [...steps.values()].flatMap(({ jobs }) =>
    jobs === undefined || (token !== '' && jobs.token.startsWith(token)) ? [] : [jobs],
  )
  if (token !== '')
    for (const queue of await queuesOf(context.store, saga, call)) fanOuts.push({ queue, token })
  for (const { queue, token } of fanOuts) {
    const open = await findOpenJob({ context, queue }, jobIdPrefix(token), call)
    if (open !== undefined) return `the job ${queue}/${open} has not ended`
    for (const mark of ['', OVERRUN])
      if (await hasAbortedHandler(context, queue, mark + jobIdPrefix(token), call))
        return `a handler of the queue ${queue} still runs a job of the saga ${saga}/${id}`
  }
  const children: RunTree[] = []
  for (const child of await readChildren(purge, found, steps)) {
    const current = await readAgain(purge, child)
    if (current === undefined || current.run.runId !== child.run.runId) return changedReason(child)
    const tree = await readTree(purge, current)
    if (typeof tree === 'string') return tree
    children.push(tree)
  }
  const written = [
    ...children.map((child) => rowKey(child.saga, 'run')),
    ...fanOuts.map(({ queue }) => queueKey(queue, 'dead')),
  ]
  if (written.length > 0)
    await checkWriteAccess(context, [...new Map(written.map((key) => [text(key), key])).values()])
  return { ...found, children, fanOuts, savedKeys: savedKeysOf(found, steps) }
}

function savedKeysOf({ saga, id, run }: FoundRun, steps: ReadonlyMap<string, StepRecord>): Uint8Array[] {
  return [...steps].flatMap(([name, step]) => {
    const phases = step.end === undefined || hasFailed(step) ? ['step'] : []
    if (step.undoFailures !== undefined) phases.push('undo')
    const key = stepKey(saga, id, name, { run, steps })
    return phases.map((phase) => savedKeysKey(`saga ${saga}/${id}`, stepWorkId(run, phase, key)))
  })
}

async function readChildren(
  { context: { store }, call }: Purge,
  { saga, id, run }: FoundRun,
  steps: ReadonlyMap<string, StepRecord>,
): Promise<FoundRun[]> {
  const calls = [...steps].filter(([, step]) => step.child !== undefined || mayHaveChild(step))
  const ids = calls.map(
    ([step, { child }]) => child?.id ?? childId({ saga, id, step, generation: run.generation }),
  )
  const names = new Set([...(run.childSagas ?? []), ...calls.flatMap(([, { child }]) => child?.saga ?? [])])
  if (calls.some(([, { child }]) => child === undefined))
    for await (const name of sagaNames(store, call)) names.add(name)
  const parent = { saga, id, run }
  const children = new Map<string, FoundRun>()
  const add = (child: FoundRun) => children.set(`${child.saga}/${child.id}/${child.run.runId}`, child)
  for (const name of names) {
    for await (const child of readRuns(store, name, ids, call))
      if (child.run.isOwnerUnknown || isChildOf(parent, child.run)) add(child)
  }
  for await (const child of scanChildren(store, parent, names, call)) add(child)
  return [...children.values()]
}

const changedReason = ({ saga, id }: FoundRun): string =>
  `the saga ${saga}/${id} changed during the purge: purge again`

/** Deletes the run last, so that a repeated purge finds the rest. Returns the reason if it has to stop. */
async function deleteTree(purge: Purge, tree: RunTree): Promise<string | undefined> {
  const { context, call, counts } = purge
  const { store } = context
  const { saga, id, run, version, children, fanOuts, savedKeys, isTombstone } = tree
  const { queue, job } = jobOfSaga(saga, id, run, 0)
  const row = isTombstone
    ? { key: rowKey(saga, 'tombstone', id, run.runId), version }
    : await markRemoving(store, id, jobKey(queue, job), { key: rowKey(saga, 'run', id), version }, call)
  if (row === undefined) return changedReason(tree)
  for (const child of children) {
    const reason = await deleteTree(purge, child)
    if (reason !== undefined) return reason
  }
  for (const { queue, token } of fanOuts) {
    const { jobs, busy } = await deleteEndedJobs({ context, queue }, { idPrefix: jobIdPrefix(token) }, call)
    counts.jobs += jobs
    const keys = purge.keysByQueue.getOrInsert(queue, new Set())
    for (const key of [purge.key, run.group ?? purge.key]) keys.add(key)
    if (busy.length > 0) return `the job ${queue}/${busy[0]} has not ended`
    await deleteRows(store, callbackRange(queue, `${callbackPrefix(saga)}${id}\0${token}`), [])
  }
  if (isTombstone) {
    const { committed } = await store.commit({ comparisons: [row], operations: deleteTombstone(tree) }, call)
    return committed ? undefined : changedReason(tree)
  }
  await deleteRows(store, prefixRange(rowKey(saga, 'incoming', id, '')), [])
  for (const key of [stopKey(saga, id), haltRequestKey(saga, id), ...savedKeys]) await store.delete(key, call)
  if (!(await removeRun(context, saga, { id, ...row }, run))) return changedReason(tree)
  counts.runs++
  return undefined
}
