import { compareBytes, text, utf8 } from '../../../foundation/bytes.ts'
import { errorDetails } from '../../../foundation/error-details.ts'
import { getMany } from '../../../ports/key-value/get-many.ts'
import type {
  KeyRange,
  KeyValueStore,
  ReadOptions,
  StoredRow,
} from '../../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import type { Version } from '../../../ports/key-value/version.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { errorText } from '../../core/error-text.ts'
import { readPage, readPages } from '../../core/rows/read-pages.ts'
import { readRun, upgradeRun } from './decode-rows.ts'
import {
  entryKey,
  hasFailed,
  idAt,
  lastPartOf,
  listOf,
  positionOf,
  type RunList,
  readOverflows,
  STATE_LISTS,
} from './run-index.ts'
import { NEVER, type RunRecord, rowKey } from './saga-rows.ts'

const SCAN_ROWS = 500
const RUNS_PER_READ = 100
/** Up to this many index entries are sorted by id. With more matches, a scan finds a page sooner. */
const SORTED_MAX = 5_000
/** With this many due timers, a search of all suspended runs finds a page sooner. */
const WOKEN_MAX = 1_000

export interface FoundRun {
  readonly saga: string
  readonly id: string
  readonly run: RunRecord
  readonly version: Version
  /** Whether the run has expired, and `run` has only the fields that `tombstone.ts` keeps. */
  readonly isTombstone?: true
}

interface RunQuery {
  readonly saga: string
  readonly lists: readonly RunList[]
  readonly key?: string | undefined
  /** An id for `runsById`, and a position for `newestRuns`. */
  readonly after?: string | undefined
  /** How many runs the caller expects to need. */
  readonly limit: number
  readonly call: ReadOptions
  /** The positions of further matches, which are not in `lists`, in ascending order. They all follow `after`. */
  readonly others?: readonly string[]
}

/** Yields the runs that may match, sorted by id. */
export async function* runsById(context: BlockContext, query: RunQuery): AsyncGenerator<FoundRun> {
  const { saga, lists, key, after = '', limit, call } = query
  const isFiltered = key !== undefined || lists.length < STATE_LISTS.length
  if (isFiltered) {
    const positions = await readIndex(context.store, {
      ...(await withOthers(context, query)),
      after: undefined,
      limit: SORTED_MAX,
    })
    const ids = sorted([after, ...positions.map(idAt)])
    if (positions.length < SORTED_MAX)
      return yield* readRuns(context.store, saga, ids.slice(ids.indexOf(after) + 1), call)
  }
  const range = { ...prefixRange(rowKey(saga, 'run')), from: rowKey(saga, 'run', after, '') }
  yield* scanRuns(context.store, saga, {
    ...call,
    range,
    limit: isFiltered ? SCAN_ROWS : Math.min(limit, SCAN_ROWS),
  })
}

/** Yields the runs in the lists, newest first. */
export async function* newestRuns(context: BlockContext, query: RunQuery): AsyncGenerator<FoundRun> {
  const { store } = context
  const { lists, others } = await withOthers(context, query)
  for (let { after, limit } = query; ; limit *= 2) {
    limit = Math.min(limit, RUNS_PER_READ)
    while (others.length > 0 && !follows(others.at(-1)!, after)) others.pop()
    const page = new Set(await readIndex(store, { ...query, lists, others, after, limit }))
    for await (const found of readRuns(store, query.saga, [...new Set([...page].map(idAt))], query.call))
      if (page.has(positionIn(query, found) ?? '')) yield found
    if (page.size < limit) return
    after = [...page].at(-1)
  }
}

/** Extends a query to the new runs in overflow rows, and to the runs in the `waiting` list whose time has come. */
async function withOthers(
  { store, runtime }: BlockContext,
  query: RunQuery,
): Promise<RunQuery & { readonly others: string[] }> {
  const { saga, lists, call } = query
  // The overflow rows are read before the index, so that no entry is missed while a worker moves it.
  const others = lists.includes('running') ? await overflowPositions(store, query) : []
  if (lists.some((list) => list !== 'running' && list !== 'undoing'))
    return { ...query, others: sorted(others) }
  const after = positionOf(runtime.clock.wallMs() + 1, '')
  const timers = await readIndex(store, { saga, lists: ['timer'], after, limit: WOKEN_MAX, call })
  if (timers.length === WOKEN_MAX) return { ...query, lists: ['waiting', ...lists], others: sorted(others) }
  for await (const found of readRuns(store, saga, timers.map(idAt), call)) {
    const position = positionIn(query, found)
    if (position !== undefined) others.push(position)
  }
  return { ...query, others: sorted(others) }
}

async function overflowPositions(store: KeyValueStore, { saga, key, call }: RunQuery): Promise<string[]> {
  const prefix = text(entryKey(saga, key, 'running'))
  const positions: string[] = []
  for await (const { entries } of readOverflows(store, saga, call))
    positions.push(...entries.filter((entry) => text(entry).startsWith(prefix)).map(lastPartOf))
  return positions
}

function positionIn({ lists, key }: RunQuery, { id, run }: FoundRun): string | undefined {
  if (key !== undefined && run.group !== key) return undefined
  if (lists.includes(run.phase) || lists.includes(listOf(run))) return positionOf(run.startedAt, id)
  return lists.includes('failed') && hasFailed(run) ? positionOf(run.endedAt!, id) : undefined
}

async function readIndex(
  store: KeyValueStore,
  { saga, lists, key, after, limit, call, others = [] }: RunQuery,
): Promise<string[]> {
  const rows: StoredRow[] = []
  // The lists are read in the order in which a run moves through them, so that it is not missed while it moves.
  // It moves both to and from `waiting`, so that list is read again after the other open runs.
  const isMixed = lists.includes('waiting')
  for (const list of lists.flatMap((each): RunList[] =>
    isMixed && each === 'undoing' ? [each, 'waiting'] : [each],
  )) {
    const { from, to } = prefixRange(entryKey(saga, key, list))
    const range = { from, to: after === undefined ? to : entryKey(saga, key, list, after) }
    rows.push(...(await readPage(store, range, { ...call, limit, reverse: true })))
  }
  return sorted([...rows.map((row) => lastPartOf(row.key)), ...others.slice(-limit)])
    .reverse()
    .slice(0, limit)
}

const follows = (position: string, after: string | undefined): boolean =>
  after === undefined || compareBytes(utf8(position), utf8(after)) < 0

/** Sorts distinct strings in the order of the store's keys. */
const sorted = (parts: readonly string[]): string[] =>
  [...new Set(parts)]
    .map((part) => Buffer.from(part))
    .sort(compareBytes)
    .map(String)

export async function* scanRuns(
  store: KeyValueStore,
  saga: string,
  options: ReadOptions & { readonly range?: KeyRange; readonly limit?: number },
): AsyncGenerator<FoundRun> {
  const { range = prefixRange(rowKey(saga, 'run')), ...call } = options
  for await (const page of readPages(store, range, { limit: SCAN_ROWS, ...call }))
    for (const row of page) yield foundRun(saga, lastPartOf(row.key), row)
}

/** Yields those of the runs that exist. */
export async function* readRuns(
  store: KeyValueStore,
  saga: string,
  ids: readonly string[],
  call: ReadOptions,
): AsyncGenerator<FoundRun> {
  for (let from = 0; from < ids.length; from += RUNS_PER_READ) {
    const keys = ids.slice(from, from + RUNS_PER_READ).map((id) => rowKey(saga, 'run', id))
    for (const [at, row] of (await getMany(store, keys, call)).entries())
      if (row.exists) yield foundRun(saga, ids[from + at]!, row)
  }
}

/** Decodes a run. One whose row is malformed appears as stuck. */
export function foundRun(saga: string, id: string, { value, version }: Omit<StoredRow, 'key'>): FoundRun {
  try {
    return { saga, id, version, run: readRun({ value }, `the saga ${saga}/${id}`) }
  } catch (error) {
    const stuck = { phase: 'running', reason: errorText(error), errorDetails: errorDetails(error) } as const
    return {
      saga,
      id,
      version,
      run: upgradeRun({ version: 0, phase: 'stuck', startedAt: 0, dueAt: NEVER, stuck }),
    }
  }
}
