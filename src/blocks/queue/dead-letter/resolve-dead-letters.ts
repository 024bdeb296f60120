import { compareBytes, text, utf8 } from '../../../foundation/bytes.ts'
import { checkOptions, FILTER, type Names } from '../../../foundation/check-names.ts'
import { DureError } from '../../../foundation/errors.ts'
import { described } from '../../../foundation/text/described.ts'
import { getMany } from '../../../ports/key-value/get-many.ts'
import type {
  CallOptions,
  Comparison,
  Operation,
  StoredRow,
} from '../../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import { callNames } from '../../../ports/key-value/names.ts'
import { absent } from '../../../ports/key-value/version.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { logOf } from '../../core/monitor.ts'
import { countThatFits, withoutRepeats } from '../../core/rows/commit-size.ts'
import { debounceKey, putStarted } from '../debounce.ts'
import { isOfEarlierJob } from '../find-job.ts'
import { deleteRecord } from '../history/record-rows.ts'
import { replayedCallback } from '../job-callback.ts'
import { displacedId, identityOf, nextMoment } from '../job-id.ts'
import { enqueue, putLocator, putUnique } from '../job-moves.ts'
import { rowKey } from '../job-rows.ts'
import { wholeQueue } from '../option-advice.ts'
import { findKeyOwner } from '../unique-keys.ts'
import { checkSagaRun, refusalInBulk } from './check-saga-run.ts'
import { decodeLetter, pagesOf } from './dead-letter-rows.ts'

/** Dead letters are read again in batches of this size, to bound the memory for their data. */
const LETTERS_PER_READ = 32
/** A replay of all dead letters logs this many of those that it leaves, and then their number. */
const REFUSALS_LOGGED_MAX = 10

type Action = 'replay' | 'discard'

export interface DiscardOptions extends CallOptions {
  /** Keeps the idempotency keys of the jobs taken, so that adding a job again is still a duplicate. By default they are freed. */
  readonly keepKeys?: boolean | undefined
}

export interface DiscardManyOptions extends DiscardOptions {
  /** Discards only the dead letters that failed at least this long ago. */
  readonly olderThanMs?: number | undefined
}

const discardNames: Names<DiscardManyOptions> = { olderThanMs: FILTER, keepKeys: true, ...callNames }

interface Resolution {
  readonly context: BlockContext
  readonly queue: string
  readonly action: Action
  readonly call: CallOptions | undefined
  readonly keepKeys?: boolean | undefined
  /** Whether the caller has named each dead letter, instead of selecting all that match. */
  readonly isNamed?: boolean
  readonly onResolved?: (row: StoredRow) => void
  /** Called for a dead letter that cannot be replayed now. By default the reason is logged. */
  readonly onRefused?: (error: DureError, row: StoredRow) => void
}

/** The part of a commit that replays or discards one dead letter. */
interface Change {
  readonly row: StoredRow
  /** The conditions besides the dead letter's own version. */
  readonly comparisons: readonly Comparison[]
  readonly operations: readonly Operation[]
  /** The id of a debounced job that is discarded instead of replayed, because a job with newer data has started. */
  readonly superseded?: string
  /** The unique key that the replayed job takes. */
  readonly uniqueKey?: string | undefined
}

/** Replays or discards all selected dead letters, many per commit, and returns how many. */
export async function resolveDeadLetters(
  context: BlockContext,
  queue: string,
  action: Action,
  options: DiscardManyOptions = {},
): Promise<number> {
  const call = `queue.${action}DeadLetters`
  const advice = `select some with queue.deadLetters(), and call ${action}() on each`
  checkOptions<object>(
    call,
    options,
    action === 'discard' ? discardNames : callNames,
    wholeQueue(call, advice),
  )
  const isSelected = olderThan(context, action === 'discard' ? options.olderThanMs : undefined)
  const resolution = { context, queue, action, ...parseOptions(options) }
  let refusals = 0
  const onRefused = ({ message }: DureError): void => {
    if (++refusals <= REFUSALS_LOGGED_MAX) warnOfRefusal(resolution, message)
  }
  async function* selectedPages(): AsyncGenerator<readonly StoredRow[]> {
    for await (const page of pagesOf(context, queue, {}, resolution.call))
      yield page.filter((row) => isSelected(decodeLetter(row).metadata.failedAt))
  }
  const count = await resolveInOrder({ ...resolution, onRefused }, selectedPages())
  if (refusals > REFUSALS_LOGGED_MAX) warnOfRefusal(resolution, `${refusals} dead letters were not replayed`)
  return count
}

/** Returns a test for the time of a failure. A malformed dead letter has the time 0, and no age selects it. */
export function olderThan(
  { runtime }: BlockContext,
  olderThanMs: number | undefined,
): (failedAtMs: number) => boolean {
  if (olderThanMs === undefined) return () => true
  if (!(typeof olderThanMs === 'number' && olderThanMs >= 0))
    refuseArgument(`olderThanMs is ${described(olderThanMs)}`, 'use a number of milliseconds, 0 or more')
  const latestMs = Math.ceil(runtime.clock.wallMs()) - olderThanMs
  return (failedAtMs) => failedAtMs > 0 && failedAtMs <= latestMs
}

function parseOptions({ keepKeys, signal, timeoutMs }: DiscardOptions): {
  call: CallOptions
  keepKeys?: boolean | undefined
} {
  if (keepKeys !== undefined && typeof keepKeys !== 'boolean')
    refuseArgument(`keepKeys is ${described(keepKeys)}`, 'use true or false')
  return { call: { signal, timeoutMs }, keepKeys }
}

/** Resolves these dead letters, and returns how many. Those of one key are replayed in their original order. */
export async function resolveInOrder(
  resolution: Resolution,
  pages: AsyncIterable<readonly StoredRow[]>,
): Promise<number> {
  const { action } = resolution
  const keyed: (Comparison & { readonly addedIn: number; readonly order: string })[] = []
  let count = 0
  for await (const page of pages) {
    const unordered: StoredRow[] = []
    for (const row of page) {
      const {
        group,
        addedIn = 0,
        addedAt,
        identity = identityOf({ addedAt, order: 1 }) ?? '',
      } = decodeLetter(row).metadata
      if (action === 'discard' || group === undefined) unordered.push(row)
      // The key is copied, because it may share its buffer with the whole page.
      else keyed.push({ key: Uint8Array.from(row.key), version: row.version, addedIn, order: identity })
    }
    count += await resolveRows(resolution, unordered)
  }
  keyed.sort(
    (left, right) =>
      left.addedIn - right.addedIn ||
      compareBytes(utf8(left.order), utf8(right.order)) ||
      left.version - right.version,
  )
  for (let at = 0; at < keyed.length; at += LETTERS_PER_READ)
    count += await resolveRows(
      resolution,
      await readUnchanged(resolution, keyed.slice(at, at + LETTERS_PER_READ)),
    )
  return count
}

/**
 * Replays or discards one dead letter. Returns false if its row has changed since it was read, or it is superseded.
 * Throws `not-unique` if a pending job has its unique key, and `invalid` if its saga run is compensated.
 */
export async function resolveDeadLetter(
  context: BlockContext,
  queue: string,
  row: StoredRow,
  action: Action,
  options?: DiscardOptions,
): Promise<boolean> {
  checkOptions<object>(
    `deadLetter.${action}`,
    options,
    action === 'replay' ? callNames : { keepKeys: 'boolean', ...callNames },
  )
  const onRefused = (error: DureError): never => {
    throw error
  }
  return (
    (await resolveRows(
      { context, queue, action, ...parseOptions({ ...options }), isNamed: true, onRefused },
      [row],
    )) === 1
  )
}

async function resolveRows(resolution: Resolution, rows: readonly StoredRow[]): Promise<number> {
  const { context, queue, call } = resolution
  const where = `queue ${queue}`
  const { onRefused = (error) => warnOfRefusal(resolution, error.message) } = resolution
  const plan = async (some: readonly StoredRow[]): Promise<Change[]> => {
    const changes = await Promise.all(some.map((row) => changeOf(resolution, row)))
    for (const [at, change] of changes.entries())
      if (change instanceof DureError) onRefused(change, some[at]!)
    return changes.filter((change): change is Change => !(change instanceof DureError))
  }
  let count = 0
  for (let left = await plan(rows); left.length > 0;) {
    const batch = left.splice(0, Math.min(countThatFits(left), countWithDistinctKeys(left)))
    const comparisons = batch.flatMap(({ row: { key, version }, comparisons }) => [
      { key, version },
      ...comparisons,
    ])
    const operations = withoutRepeats(batch.flatMap((change) => change.operations))
    if (!(await context.store.commit({ comparisons, operations }, call)).committed) {
      const unresolved = await readUnchanged(
        resolution,
        batch.map(({ row }) => row),
      )
      left = await plan([...unresolved, ...left.map(({ row }) => row)])
      continue
    }
    for (const { row, superseded: job } of batch) {
      if (job === undefined) {
        count++
        resolution.onResolved?.(row)
      } else
        logOf(context).warn(
          { event: 'job-superseded', where, job },
          `${where}: the dead letter ${job} was discarded instead of replayed, because a job with newer data for its debounce key has started since`,
        )
    }
  }
  return count
}

function warnOfRefusal({ context, queue }: Resolution, message: string): void {
  const where = `queue ${queue}`
  logOf(context).warn({ event: 'job-not-replayed', where }, `${where}: ${message}`)
}

/** Two dead letters with the same unique key cannot share a commit. The commit of the second fails, and is planned again. */
function countWithDistinctKeys(changes: readonly Change[]): number {
  const seen = new Set<string>()
  const end = changes.findIndex(
    ({ uniqueKey }) => uniqueKey !== undefined && seen.size === seen.add(uniqueKey).size,
  )
  return end === -1 ? changes.length : end
}

/** Reads those of the dead letters that no other caller has replayed or discarded. */
async function readUnchanged(
  { context, call }: Resolution,
  rows: readonly Comparison[],
): Promise<StoredRow[]> {
  const found = await getMany(
    context.store,
    rows.map(({ key }) => key),
    call,
  )
  return rows.flatMap(({ key, version }, at) =>
    found[at]!.version === version ? [{ key, version, value: found[at]!.value! }] : [],
  )
}

async function changeOf(
  { context, queue, action, call, keepKeys, isNamed }: Resolution,
  row: StoredRow,
): Promise<Change | DureError> {
  const { store, runtime } = context
  const { metadata, data } = decodeLetter(row)
  const { errors = ['', ''], debounce, uniqueKey, sagaRun } = metadata
  let { id } = metadata
  // Taken before the first read, so that concurrent calls enqueue in the order of the calls.
  const { atMs, order } = nextMoment(runtime)
  const comparisons: Comparison[] = []
  const operations: Operation[] = [{ kind: 'delete', key: row.key }]
  const run = action === 'replay' && sagaRun ? await checkSagaRun(store, id, sagaRun, call) : undefined
  if (run instanceof DureError) return run
  if (run !== undefined && !isNamed) return refusalInBulk(id, sagaRun!)
  if (run !== undefined) comparisons.push(run.unchanged)
  if (debounce !== undefined) {
    const key = debounceKey(queue, debounce.key, 'dead')
    const { value, version } = await store.get(key, call)
    if (value === undefined || text(value) !== id)
      return { row, comparisons, operations, ...(action === 'replay' && { superseded: id }) }
    comparisons.push({ key, version })
    operations.push({ kind: 'delete', key })
  }
  if (metadata.isOnce) {
    const key = rowKey(queue, 'used', id)
    const [used, end] = await getMany(store, [key, rowKey(queue, 'end', id)], call)
    if (isOfEarlierJob(row, used, end)) id = displacedId(id, row)
    else {
      comparisons.push({ key, version: used!.version })
      if (action === 'discard' && !keepKeys) operations.push({ kind: 'delete', key })
    }
  }
  if (action === 'discard') return { row, comparisons, operations }
  if (debounce !== undefined) operations.push(putStarted(queue, debounce.key, { id, data }))
  if (uniqueKey !== undefined) {
    const take = putUnique(queue, uniqueKey, id)
    const owner = (await findKeyOwner({ context, queue }, uniqueKey, call))?.id
    // If the owner is this job, another caller has replayed it, and the commit fails.
    if (owner !== undefined && owner !== id)
      return new DureError(
        'not-unique',
        `the dead letter ${id} was not replayed, because the pending job ${owner} has its unique key ${JSON.stringify(uniqueKey)}: replay it when that job has ended, or discard it`,
      )
    comparisons.push({ key: take.key, version: absent })
    operations.push(take)
  }
  const callback =
    run?.exists !== false && metadata.callback ? replayedCallback(metadata.callback) : undefined
  const kept = {
    ...metadata,
    callback,
    uncounted: 0,
    failedAt: undefined,
    startedAt: undefined,
    details: undefined,
    trace: undefined,
  }
  const job = { ...kept, id, dueAt: atMs, order, addedAt: atMs, begun: 0, isMoved: true, errors, data }
  operations.push(
    ...enqueue(queue, debounce ? { ...job, data: new Uint8Array() } : job),
    putLocator(queue, job),
  )
  for (const kind of ['end', 'checkpoint'] as const)
    operations.push({ kind: 'delete', key: rowKey(queue, kind, id) })
  if (metadata.record !== undefined) operations.push(...deleteRecord(queue, metadata.record))
  return { row, comparisons, operations, uniqueKey }
}
