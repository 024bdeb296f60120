import { text, utf8 } from '../../../foundation/bytes.ts'
import { getMany } from '../../../ports/key-value/get-many.ts'
import type { KeyValueStore, Operation, ReadOptions } from '../../../ports/key-value/key-value-store.ts'
import { withoutRepeats } from '../../core/rows/commit-size.ts'
import { encodeJob, jobKey } from '../../queue/job-rows.ts'
import { hashOf } from '../../queue/keys/group-rows.ts'
import { endedQueueOf } from './saga-queues.ts'
import { isCancelled, NEVER, PHASES, type Phase, type RunRecord, rowKey, wakeAtOf } from './saga-rows.ts'

/** Each run is in one of these lists, by start time. */
export const STATE_LISTS: readonly StateList[] = ['waiting', ...PHASES]
type StateList = Phase | 'waiting'

/** `failed` lists the failed runs by end time, and `timer` the `waiting` ones by due time. */
export type RunList = StateList | 'failed' | 'timer'

/** Nothing is written when a suspended run becomes due, so it stays in `waiting`. Its `timer` entry then reveals it. */
export const listOf = ({ phase, waitsFor }: RunRecord): StateList =>
  (phase === 'running' || phase === 'undoing') && waitsFor !== undefined ? 'waiting' : phase

const TIME_DIGITS = 12

/** The position of a run in a list, which is the end of its entry's key. */
export const positionOf = (atMs: number, id: string): string =>
  `${Math.ceil(atMs).toString(16).padStart(TIME_DIGITS, '0')}:${id}`

export const isPosition = (cursor: string): boolean => /^[\da-f]{12}:./s.test(cursor)
export const idAt = (position: string): string => position.slice(TIME_DIGITS + 1)
export const lastPartOf = (key: Uint8Array): string => text(key).split('\0').at(-1)!

/** An entry in a list of all runs, or of the runs with the key `group`. */
export const entryKey = (saga: string, group: string | undefined, list: RunList, position = ''): Uint8Array =>
  rowKey(saga, 'list', group === undefined ? '' : hashOf(group), `${list}\0${position}`)

export const hasFailed = (run: RunRecord): boolean => run.phase === 'undone' && !isCancelled(run)

export function entriesOf(
  saga: string,
  id: string,
  run: RunRecord,
  list: StateList = listOf(run),
): Uint8Array[] {
  const { group, startedAt, endedAt = startedAt } = run
  const dueAt = wakeAtOf(run)
  const keys = [entryKey(saga, undefined, list, positionOf(startedAt, id))]
  if (group !== undefined) keys.push(entryKey(saga, group, list, positionOf(startedAt, id)))
  if (list === 'undone' && !isCancelled(run))
    keys.push(entryKey(saga, undefined, 'failed', positionOf(endedAt, id)))
  if (list === 'waiting' && dueAt !== NEVER)
    keys.push(entryKey(saga, undefined, 'timer', positionOf(dueAt, id)))
  return keys
}

export const putEntry = (key: Uint8Array): Operation => ({ kind: 'put', key, value: new Uint8Array() })

/** If an earlier release has changed the run's phase, its entries may be in any list. */
export const deleteEntries = (saga: string, id: string, run: RunRecord): Operation[] =>
  (run.indexedPhase === listOf(run) ? [run.indexedPhase] : STATE_LISTS)
    .flatMap((list) => entriesOf(saga, id, run, list))
    .map((key) => ({ kind: 'delete', key }))

export const asIndexed = (run: RunRecord): RunRecord => ({ ...run, indexedPhase: listOf(run) })

/** Returns the write of a run's state, followed by the changes to the index. */
export function putRun(saga: string, id: string, run: RunRecord, previous?: RunRecord): Operation[] {
  const value = utf8(JSON.stringify(asIndexed(run)))
  const put: Operation = { kind: 'put', key: rowKey(saga, 'run', id), value }
  const list = listOf(run)
  const isInList = previous?.indexedPhase === list && listOf(previous) === list
  if (isInList && (list !== 'waiting' || wakeAtOf(previous) === wakeAtOf(run))) return [put]
  const removed = previous === undefined ? [] : deleteEntries(saga, id, previous)
  return withoutRepeats([put, ...removed, ...entriesOf(saga, id, run).map(putEntry)])
}

/** Whether an earlier release has started the run, or changed its phase, since the index was verified. */
export async function isUnlisted(
  store: KeyValueStore,
  { saga, id, run }: { readonly saga: string; readonly id: string; readonly run: RunRecord },
  options?: ReadOptions,
): Promise<boolean> {
  if (run.indexedPhase === listOf(run)) return false
  return (await getMany(store, entriesOf(saga, id, run), options)).some(({ exists }) => !exists)
}

/**
 * The row that says whether the index is complete. To a worker of an earlier release, which does not maintain the index,
 * it is an ended saga that is due for removal. So such a worker deletes it.
 */
export const sentinelKey = (saga: string): Uint8Array =>
  jobKey(endedQueueOf(saga), { id: '', priority: 0, dueAt: 0 })

export const sentinelValue = (state: 'pending' | 'complete'): Uint8Array =>
  encodeJob({ id: '', addedAt: 0, begun: 0 }, utf8(state))

export const isComplete = (sentinel: Uint8Array | undefined): boolean =>
  sentinel !== undefined && text(sentinel).endsWith('complete')
