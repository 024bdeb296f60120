import { text, utf8 } from '../../../foundation/bytes.ts'
import type { KeyValueStore, Operation, ReadOptions } from '../../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import { withoutRepeats } from '../../core/rows/commit-size.ts'
import { readPages } from '../../core/rows/read-pages.ts'
import { hashOf } from '../../queue/keys/group-rows.ts'
import { PHASES } from './decode-rows.ts'
import { NEVER, type Phase, type RunRecord, readRecord, rowKey, wakeAtOf } from './saga-rows.ts'

/** Each run is in one of these lists, by start time. */
export const STATE_LISTS: readonly StateList[] = ['waiting', ...PHASES]
type StateList = Phase | 'waiting'

/** `failed` lists the failed runs by end time, and `timer` the `waiting` ones by due time. */
export type RunList = StateList | 'failed' | 'timer'

/** Nothing is written when a suspended run becomes due, so it stays in `waiting`. Its `timer` entry then reveals it. */
export const listOf = ({ phase, waitsFor }: RunRecord): StateList =>
  (phase === 'running' || phase === 'undoing') && waitsFor !== undefined ? 'waiting' : phase

const TIME_DIGITS = 12
const OVERFLOWS_PER_PAGE = 100

/** The position of a run in a list, which is the end of its entry's key. */
export const positionOf = (atMs: number, id: string): string =>
  `${Math.ceil(atMs).toString(16).padStart(TIME_DIGITS, '0')}:${id}`

export const isPosition = (cursor: string): boolean => /^[\da-f]{12}:./s.test(cursor)
export const idAt = (position: string): string => position.slice(TIME_DIGITS + 1)
export const lastPartOf = (key: Uint8Array): string => text(key).split('\0').at(-1)!

/** An entry in a list of all runs, or of the runs with the key `group`. */
export const entryKey = (saga: string, group: string | undefined, list: RunList, position = ''): Uint8Array =>
  rowKey(saga, 'list', group === undefined ? '' : hashOf(group), `${list}\0${position}`)

export const hasFailed = (run: RunRecord): boolean => run.phase === 'undone' && !run.isCancelled

export function entriesOf(saga: string, id: string, run: RunRecord): Uint8Array[] {
  const list = listOf(run)
  const { group, startedAt, endedAt = startedAt } = run
  const dueAt = wakeAtOf(run)
  const keys = [entryKey(saga, undefined, list, positionOf(startedAt, id))]
  if (group !== undefined) keys.push(entryKey(saga, group, list, positionOf(startedAt, id)))
  if (hasFailed(run)) keys.push(entryKey(saga, undefined, 'failed', positionOf(endedAt, id)))
  if (list === 'waiting' && dueAt !== NEVER)
    keys.push(entryKey(saga, undefined, 'timer', positionOf(dueAt, id)))
  return keys
}

export const putEntry = (key: Uint8Array): Operation => ({ kind: 'put', key, value: new Uint8Array() })

export const deleteEntries = (saga: string, id: string, run: RunRecord): Operation[] =>
  entriesOf(saga, id, run).map((key) => ({ kind: 'delete', key }))

/** Returns the write of a run's state, followed by the changes to the index. */
export function putRun(saga: string, id: string, run: RunRecord, previous?: RunRecord): Operation[] {
  const value = utf8(JSON.stringify(run))
  const put: Operation = { kind: 'put', key: rowKey(saga, 'run', id), value }
  const list = listOf(run)
  const isInList = previous !== undefined && listOf(previous) === list
  if (isInList && (list !== 'waiting' || wakeAtOf(previous) === wakeAtOf(run))) return [put]
  const removed = previous === undefined ? [] : deleteEntries(saga, id, previous)
  return withoutRepeats([put, ...removed, ...entriesOf(saga, id, run).map(putEntry)])
}

/**
 * Packs the entries of new runs into one *overflow row*, for a transaction that has no room for them. Lists read that row
 * until a worker has unpacked it. `runId` is that of one of the runs.
 */
export const putOverflow = (saga: string, runId: string, entries: readonly Operation[]): Operation => ({
  kind: 'put',
  key: rowKey(saga, 'overflow', runId),
  value: utf8(JSON.stringify({ entries: entries.map(({ key }) => text(key)) })),
})

export async function* readOverflows(
  store: KeyValueStore,
  saga: string,
  call: ReadOptions,
): AsyncGenerator<{ readonly key: Uint8Array; readonly entries: Uint8Array[] }> {
  const range = prefixRange(rowKey(saga, 'overflow'))
  for await (const page of readPages(store, range, { ...call, limit: OVERFLOWS_PER_PAGE }))
    for (const row of page) {
      const { entries } = readRecord<{ readonly entries: readonly string[] }>(
        row,
        `the index of the saga ${saga}`,
        ({ entries }) => Array.isArray(entries),
      )
      yield { key: row.key, entries: entries.map((entry) => utf8(entry)) }
    }
}
