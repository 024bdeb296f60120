import { compareBytes, text, utf8 } from '../../../foundation/bytes.ts'
import { countRows } from '../../../ports/key-value/count-rows.ts'
import type {
  CallOptions,
  KeyRange,
  RangeOptions,
  ReadOptions,
  StoredRow,
} from '../../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import { readPage, readPages } from '../../core/rows/read-pages.ts'
import { originOf } from '../job-id.ts'
import { partRange, type QueueRef, rowKey } from '../job-rows.ts'
import type { RowKind } from '../row-kind.ts'
import {
  decodeRecord,
  END_STATES,
  type EndState,
  idOfRecord,
  type JobRecord,
  nameOfRecord,
  orderOf,
  type Part,
  partKey,
} from './record-rows.ts'

const KEYS_PER_PAGE = 1_000

/** The number of jobs in a queue's history, by the state in which they have ended. */
export type EndedJobCounts = { readonly [State in EndState]: number }

const stateRange = (queue: string, state: EndState): KeyRange =>
  prefixRange(rowKey(queue, 'archive', `${state}/`))

export async function countRecords(
  { context, queue }: QueueRef,
  options?: ReadOptions,
): Promise<EndedJobCounts> {
  const states = END_STATES.toSorted()
  const ranges = states.map((state) => stateRange(queue, state))
  const counted = await countRows(
    context.store,
    ranges.map(({ from, to }) => ({ from, to: to!, filters: [{}] })),
    options,
  )
  const counts = END_STATES.map((state) => [state, counted[states.indexOf(state)]![0]!.count])
  return Object.fromEntries(counts) as EndedJobCounts
}

/** A dead letter stays in the list of failed jobs after its record has expired. Only keys are read. */
async function countLettersWithoutRecord(ref: QueueRef, call: CallOptions | undefined): Promise<number> {
  if (!(await hasRow(ref, 'dead', call))) return 0
  const keysOf = (range: KeyRange) =>
    readPages(ref.context.store, range, { ...call, limit: KEYS_PER_PAGE, valueBytesMax: 0 })
  const recorded = new Set<string>()
  for await (const page of keysOf(stateRange(ref.queue, 'failed')))
    for (const { key } of page) recorded.add(idOfRecord(nameOfRecord(key)))
  const prefixLength = rowKey(ref.queue, 'dead').length
  const hasRecord = (id: string): boolean => recorded.has(id) || recorded.has(originOf(id)?.start ?? '')
  let count = 0
  for await (const page of keysOf(partRange(ref.queue, 'dead')))
    count += page.filter(({ key }) => !hasRecord(text(key.subarray(prefixLength)))).length
  return count
}

/** Counts the ended jobs that `newestFirst` lists. It does not report zeros for a queue whose jobs end without a record. */
export async function countEnded(ref: QueueRef, options?: CallOptions): Promise<EndedJobCounts> {
  const counts = await countRecords(ref, options)
  const isKept = ref.history !== undefined || Object.values(counts).some((count) => count > 0)
  if (isKept || !(await hasRow(ref, 'end', options)))
    return { ...counts, failed: counts.failed + (await countLettersWithoutRecord(ref, options)) }
  return refuseArgument(
    `the queue ${ref.queue} keeps no history, so its ended jobs cannot be counted`,
    'pass history: true to dure.queue',
  )
}

export async function hasRow(
  { context, queue }: QueueRef,
  kind: RowKind,
  call: CallOptions | undefined,
): Promise<boolean> {
  return (
    (await readPage(context.store, partRange(queue, kind), { ...call, limit: 1, valueBytesMax: 0 })).length >
    0
  )
}

/**
 * Yields the rows of the records of some states in pages of `limit`, newest first. It starts after the record that is named
 * `after`. The pages share no snapshot.
 */
export async function* newestRecords(
  { context, queue }: QueueRef,
  { states, after }: { readonly states: readonly EndState[]; readonly after?: string | undefined },
  options: RangeOptions & { readonly limit: number },
): AsyncGenerator<readonly StoredRow[]> {
  for (let last = after; ;) {
    const reads = states.map((state) => {
      const { from, to } = stateRange(queue, state)
      const end = last === undefined ? to : rowKey(queue, 'archive', `${state}/${orderOf(last)}`)
      return readPage(context.store, { from, to: end }, { ...options, reverse: true })
    })
    const page = (await Promise.all(reads))
      .flat()
      .map((row) => ({ row, order: utf8(orderOf(nameOfRecord(row.key))) }))
      .sort((left, right) => compareBytes(right.order, left.order))
      .slice(0, options.limit)
      .map(({ row }) => row)
    if (page.length > 0) yield page
    if (page.length < options.limit) return
    last = nameOfRecord(page.at(-1)!.key)
  }
}

export async function readRecord(
  { context, queue }: QueueRef,
  name: string,
  call?: CallOptions,
): Promise<JobRecord | undefined> {
  const key = rowKey(queue, 'archive', name)
  const { value } = await context.store.get(key, call)
  return value && decodeRecord({ key, value })
}

/** Returns undefined if the worker stopped after `tx.confirm`, before it had stored this part. */
export async function readPart(
  { context, queue }: QueueRef,
  record: JobRecord,
  part: Part,
  call?: CallOptions,
): Promise<Uint8Array | undefined> {
  if (!record.head.parts?.includes(part)) return record[part]
  return (await context.store.get(partKey(queue, record.name, part), call)).value
}
