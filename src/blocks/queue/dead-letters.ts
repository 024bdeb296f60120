import { compareBytes, concatBytes, text, utf8 } from '../../foundation/bytes.ts'
import type { Names } from '../../foundation/check-names.ts'
import { described } from '../../foundation/described.ts'
import { type ErrorDetails, errorDetails } from '../../foundation/error-details.ts'
import type {
  CallOptions,
  Comparison,
  Operation,
  RangeOptions,
  StoredRow,
} from '../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { callNames } from '../../ports/key-value/names.ts'
import type { BlockContext } from '../core/block-context.ts'
import { checkOptionNames } from '../core/check-option-names.ts'
import { type BaseDeadLetter, readDeadLetterData } from '../core/dead-letter.ts'
import { errorText } from '../core/error-text.ts'
import { countThatFits } from './commit-size.ts'
import { nextMoment } from './job-id.ts'
import { enqueue, putLocator, withoutRepeats } from './job-moves.ts'
import { completionOperations, failureOf, type Outcomes } from './job-outcome.ts'
import {
  DATA_BYTES_MAX,
  decodeMetadata,
  type JobMetadata,
  partRange,
  rowKey,
  type StoredJob,
} from './job-rows.ts'
import { refuseFilters } from './refuse-filters.ts'

/** A job that has failed permanently. It is kept until it is replayed or discarded. */
export interface DeadLetter<Data = unknown> extends BaseDeadLetter<Data> {
  /** When the job was enqueued, in milliseconds since 1970. */
  readonly addedAtMs: number
  /** The job's key, if it has one. */
  readonly key?: string
}

/** Selects a page of dead letters, which are sorted by id. */
export interface DeadLetterOptions extends CallOptions {
  /** Starts after this id, which need not be a dead letter any more. */
  readonly after?: string | undefined
  /** Maximum number of dead letters (default: all). */
  readonly limit?: number | undefined
}

const listNames: Names<DeadLetterOptions> = { after: true, limit: true, ...callNames }
/** Maximum number of dead letters read per page. A page also ends when it reaches `PAGE_BYTES`. */
const PAGE_ROWS = 256
const PAGE_BYTES = 4_000_000
/**
 * The size of the first page of dead letters. It is small, and later pages double, because many callers stop after a
 * few.
 */
const FIRST_PAGE_ROWS = 4

type Action = 'replay' | 'discard'

interface DeadLetterMetadata extends JobMetadata {
  readonly failedAt: number
  readonly priority: number
}

type FailedJob = JobMetadata & Pick<StoredJob, 'priority' | 'data'>

export function deadLetterOf(
  queue: string,
  job: FailedJob,
  failedAt: number,
  details: ErrorDetails,
): Operation {
  const { id, addedAt, begun, isOnce = false, errors = ['', ''], priority, group, failures, keepMs } = job
  const metadata: DeadLetterMetadata = {
    id,
    addedAt,
    begun,
    isOnce,
    errors,
    failedAt,
    priority,
    details,
    group,
    failures,
    keepMs,
    trace: job.trace,
  }
  const value = Buffer.concat([utf8(`${JSON.stringify(metadata)}\n`), job.data])
  return { kind: 'put', key: rowKey(queue, 'dead', id), value }
}

/** Moves a row that cannot be decoded as a job to the dead letters, with the whole row as its data. */
export function deadLetterOfMalformed(outcomes: Outcomes, row: StoredRow, error: unknown): Operation[] {
  const nowMs = Math.ceil(outcomes.runtime.clock.wallMs())
  const id = text(row.key).split('\0').at(-1)!
  const [message, details] = [errorText(error), errorDetails(error, { omitsStacks: true })]
  const data = row.value.subarray(0, DATA_BYTES_MAX)
  const job = { id, addedAt: nowMs, begun: 0, errors: [message, message] as const, priority: 0, data }
  return [
    ...completionOperations(outcomes, { key: row.key, id, priority: 0 }, failureOf(message, details)),
    deadLetterOf(outcomes.queue, job, nowMs, details),
  ]
}

/** Yields dead letters in id order. `read` decodes the data as a worker does. */
export async function* readDeadLetters<Data>(
  context: BlockContext,
  queue: string,
  read: (bytes: Uint8Array) => Promise<Data>,
  options: DeadLetterOptions = {},
): AsyncGenerator<DeadLetter<Data>> {
  checkOptionNames(context, options, { call: 'queue.deadLetters', names: listNames })
  const { after, limit, signal, timeoutMs } = options
  if (after !== undefined && typeof after !== 'string')
    refuseArgument(`after is ${described(after)}`, 'pass the id of the last dead letter of the previous page')
  if (limit !== undefined && !(Number.isSafeInteger(limit) && limit > 0))
    refuseArgument(`limit is ${described(limit)}`, 'use a positive integer')
  for await (const page of pagesOf(context, queue, { after, limit }, { signal, timeoutMs })) {
    for (const row of page) {
      const { metadata, data } = decodeLetter(row)
      yield letterOf(context, queue, row, metadata, await readDeadLetterData(data, read))
    }
  }
}

/** Replays or discards all dead letters, many per commit, and returns how many. */
export async function resolveDeadLetters(
  context: BlockContext,
  queue: string,
  action: Action,
  options: CallOptions = {},
): Promise<number> {
  checkOptionNames(context, options, { call: `queue.${action}DeadLetters`, names: callNames })
  refuseFilters(
    `queue.${action}DeadLetters`,
    options,
    `select some with queue.deadLetters(), and call ${action}() on each`,
  )
  const call = { signal: options.signal, timeoutMs: options.timeoutMs }
  const reading = action === 'discard' ? { ...call, valueBytesMax: 0 } : call
  let count = 0
  for await (const page of pagesOf(context, queue, {}, reading)) {
    let left = page.map((row) => changeOf(context, queue, row, action))
    while (left.length > 0) {
      const batch = left.slice(0, countThatFits(left))
      const comparisons = batch.map(({ comparison }) => comparison)
      const operations = withoutRepeats(batch.flatMap((change) => change.operations))
      const result = await context.store.commit({ comparisons, operations }, call)
      if (result.committed) {
        count += batch.length
        left = left.slice(batch.length)
      } else {
        // Another caller has replayed or discarded some dead letters of this batch. Drop those, and retry the rest.
        left = left.filter(
          ({ comparison }, at) => at >= batch.length || result.found[at] === comparison.version,
        )
      }
    }
  }
  return count
}

/**
 * Yields the dead-letter rows in pages. Each page is fully read before it is yielded, so no snapshot stays open while
 * the caller works. The scan moves only forward, and its end key is fixed at the start. It therefore terminates even
 * while jobs keep failing, and does not revisit a replayed job that fails again.
 */
async function* pagesOf(
  { store }: BlockContext,
  queue: string,
  { after, limit = Number.POSITIVE_INFINITY }: Pick<DeadLetterOptions, 'after' | 'limit'>,
  options: RangeOptions,
): AsyncGenerator<readonly StoredRow[]> {
  const all = partRange(queue, 'dead')
  let from = after === undefined ? all.from : successorOf(rowKey(queue, 'dead', after))
  let to = from
  for await (const { key } of store.range(all, { ...options, reverse: true, limit: 1, valueBytesMax: 0 }))
    to = successorOf(key)
  let left = limit
  for (
    let rows = FIRST_PAGE_ROWS;
    left > 0 && compareBytes(from, to) < 0;
    rows = Math.min(2 * rows, PAGE_ROWS)
  ) {
    const page: StoredRow[] = []
    let sizeBytes = 0
    for await (const row of store.range({ from, to }, { ...options, limit: Math.min(left, rows) })) {
      page.push(row)
      sizeBytes += row.value.length
      if (sizeBytes >= PAGE_BYTES) break
    }
    if (page.length === 0) return
    from = successorOf(page.at(-1)!.key)
    left -= page.length
    yield page
  }
}

const successorOf = (key: Uint8Array): Uint8Array => concatBytes([key, Uint8Array.of(0)])

function decodeLetter(row: StoredRow): { readonly metadata: DeadLetterMetadata; readonly data: Uint8Array } {
  try {
    return decodeMetadata<DeadLetterMetadata>(row)
  } catch (error) {
    // A malformed row is listed with this error, so that it can be discarded and does not hide the others.
    const id = text(row.key).split('\0').at(-1)!
    const errors = [errorText(error), errorText(error)] as const
    return { metadata: { id, addedAt: 0, begun: 0, failedAt: 0, priority: 0, errors }, data: row.value }
  }
}

/** The part of a commit that replays or discards one dead letter. */
function changeOf(
  { runtime }: BlockContext,
  queue: string,
  row: StoredRow,
  action: Action,
): { readonly comparison: Comparison; readonly operations: readonly Operation[] } {
  const comparison = { key: row.key, version: row.version }
  const remove: Operation = { kind: 'delete', key: row.key }
  if (action === 'discard') return { comparison, operations: [remove] }
  const { metadata, data } = decodeLetter(row)
  const { id, errors = ['', ''], priority, isOnce, group, failures, keepMs } = metadata
  const { atMs, order } = nextMoment(runtime)
  const position = { id, priority, dueAt: atMs, order }
  const job = {
    ...position,
    addedAt: atMs,
    begun: 0,
    isOnce,
    isMoved: true,
    errors,
    failures,
    group,
    data,
    keepMs,
  }
  const outcome = (['end', 'checkpoint'] as const).map(
    (kind): Operation => ({ kind: 'delete', key: rowKey(queue, kind, id) }),
  )
  return { comparison, operations: [remove, ...enqueue(queue, job), putLocator(queue, job), ...outcome] }
}

/** Enqueues a dead-lettered job again. Returns false if its row has changed since it was read. */
export async function replayDeadLetter(
  context: BlockContext,
  queue: string,
  row: StoredRow,
  options?: CallOptions,
): Promise<boolean> {
  const { comparison, operations } = changeOf(context, queue, row, 'replay')
  return (await context.store.commit({ comparisons: [comparison], operations }, options)).committed
}

function letterOf<Data>(
  context: BlockContext,
  queue: string,
  row: StoredRow,
  { id, errors = ['', ''], begun, details, group, addedAt, failedAt }: DeadLetterMetadata,
  data: Data,
): DeadLetter<Data> {
  const commit = async (action: Action, options?: CallOptions): Promise<boolean> => {
    const { comparison, operations } = changeOf(context, queue, row, action)
    return (await context.store.commit({ comparisons: [comparison], operations }, options)).committed
  }
  return {
    id,
    data,
    ...(group !== undefined && { key: group }),
    attempts: begun,
    firstError: errors[0],
    error: errors[1],
    ...(details && { errorDetails: details }),
    addedAtMs: addedAt,
    failedAtMs: failedAt,
    discard: (options) => commit('discard', options),
    replay: (options) => commit('replay', options),
  }
}
