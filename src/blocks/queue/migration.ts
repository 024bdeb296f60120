import { compareBytes, concatBytes, text } from '../../foundation/bytes.ts'
import { getMany } from '../../ports/key-value/get-many.ts'
import type {
  KeyRange,
  KeyValueStore,
  Operation,
  RangeOptions,
  StoredRow,
} from '../../ports/key-value/key-value-store.ts'
import { limits } from '../../ports/key-value/limits.ts'
import type { BlockContext } from '../core/block-context.ts'
import { stampOf } from '../core/elapsed-time.ts'
import type { Migration, MigrationStep } from '../core/migration.ts'
import { listNames } from '../core/rows/list-names.ts'
import { type Requeue, requeue } from './claim/job-recovery.ts'
import { decodeLocator } from './find-job.ts'
import { identityOf, locationInId } from './job-id.ts'
import { putLocator } from './job-moves.ts'
import {
  decodeJobOrError,
  encodeJob,
  kindOf,
  type Position,
  partRange,
  positionOf,
  rowKey,
  withoutLabel,
} from './job-rows.ts'
import { putGate } from './rate-gate.ts'

const PAGE_ROWS = 1_000
/** Ends a page early on a store that does not truncate values. */
const PAGE_BYTES = 8 << 20
/** Maximum number of whole jobs in memory. Each may hold a megabyte. */
const ROWS_PER_REPAIR = 32

/** A worker of 0.2.0 left a job in its `job` row, and wrote this field into the metadata. */
const CLAIMED_IN_PLACE = Buffer.from('"by":{')
/** An upper bound of the metadata up to the end of that marker, without the id. */
const MARKER_END_BYTES = 128
/** Reaches the marker unless the id is long. */
const HEAD_BYTES = 256

/** A row that may need a repair, as far as its key and the start of its value show. */
interface Candidate {
  readonly key: Uint8Array
  readonly position: Position
  readonly mayBeClaimed: boolean
  readonly needsLocator: boolean
}

interface Page {
  readonly candidates: readonly Candidate[]
  readonly rowCount: number
  /** Where the next page starts. */
  readonly next: Uint8Array
}

/**
 * Requeues the jobs that workers of 0.2.0 claimed in place, and writes the locators that they omitted. They never saw a
 * job with a key, so the `group` rows are not read. A position is the next key to read, in base64.
 */
export const jobsMigration: Migration = {
  name: 'index the jobs of queues',
  format: 9,
  async *run(context, position) {
    const from = position === undefined ? undefined : Uint8Array.fromBase64(position)
    const resumed = from && text(from).split('\0')[1]!
    if (resumed !== undefined) yield* migrateQueue(context, resumed, from)
    const keysOnly: RangeOptions = { valueBytesMax: 0 }
    for await (const queue of listNames(context.store, '+queue\0', keysOnly, resumed))
      yield* migrateQueue(context, queue)
  },
}

async function* migrateQueue(
  context: BlockContext,
  queue: string,
  resumeAt: Uint8Array = new Uint8Array(),
): AsyncGenerator<MigrationStep> {
  await migrateGate(context, queue)
  // The internal queues of sagas need no locators, because a run's own row has its position.
  const hasLocators = !queue.startsWith('+')
  for (const kind of hasLocators ? (['job', 'run'] as const) : (['job'] as const)) {
    const { from, to } = partRange(queue, kind)
    const read = async (start: Uint8Array): Promise<Page | undefined> =>
      compareBytes(start, to!) < 0
        ? readPage(context.store, { from: start, to }, { hasLocators, isWaiting: kind === 'job' })
        : undefined
    let page = await read(compareBytes(resumeAt, from) > 0 ? resumeAt : from)
    while (page !== undefined) {
      const [following] = await Promise.all([read(page.next), repairAll(context, queue, page.candidates)])
      yield { position: page.next.toBase64(), rowCount: page.rowCount }
      page = following
    }
  }
}

/** Up to 0.8.0, a `gate` row without a name held the time at which the queue's rate limit opens. From 0.4.0 on, `all` was written with it. */
async function migrateGate({ store, runtime }: BlockContext, queue: string): Promise<void> {
  const [key, currentKey] = [rowKey(queue, 'gate'), rowKey(queue, 'gate', 'all')]
  const [unnamed, current] = await getMany(store, [key, currentKey])
  if (!unnamed!.exists) return
  const operations: Operation[] = [{ kind: 'delete', key }]
  const closedMs = Number(text(unnamed!.value)) - runtime.clock.wallMs()
  if (current!.version !== unnamed!.version && closedMs > 0)
    operations.push(putGate(currentKey, { ...stampOf(runtime), closedMs }))
  await store.commit({ comparisons: [{ key, version: unnamed!.version }], operations })
}

async function readPage(
  store: KeyValueStore,
  range: KeyRange,
  { hasLocators, isWaiting }: { readonly hasLocators: boolean; readonly isWaiting: boolean },
): Promise<Page> {
  const candidates: Candidate[] = []
  let [rowCount, sizeBytes] = [0, 0]
  const options = { limit: PAGE_ROWS, valueBytesMax: isWaiting ? HEAD_BYTES : 0 }
  for await (const { key, value } of store.range(range, options)) {
    const position = positionOf(key)
    if (position !== undefined) {
      const mayBeClaimed = isWaiting && mayHaveMarker(value, position.id)
      const needsLocator = hasLocators && !isSamePlace(locationInId(position.id), position)
      if (mayBeClaimed || needsLocator) candidates.push({ key, position, mayBeClaimed, needsLocator })
    }
    sizeBytes += value.length
    if (++rowCount === PAGE_ROWS || sizeBytes > PAGE_BYTES)
      return { candidates, rowCount, next: concatBytes([key, Uint8Array.of(0)]) }
  }
  return { candidates, rowCount, next: range.to! }
}

function mayHaveMarker(head: Uint8Array, id: string): boolean {
  const end = head.indexOf(0x0a)
  const metadata = Buffer.from(head.buffer, head.byteOffset, end === -1 ? head.length : end)
  if (metadata.includes(CLAIMED_IN_PLACE)) return true
  return end === -1 && Buffer.byteLength(JSON.stringify(id)) + MARKER_END_BYTES > head.length
}

const isSamePlace = (known: Position | undefined, { priority, dueAt, order }: Position): boolean =>
  known?.dueAt === dueAt && known.order === order && known.priority === priority

async function repairAll(context: BlockContext, queue: string, all: readonly Candidate[]): Promise<void> {
  const { store } = context
  const checked = await Promise.all(
    inChunks(all, limits.commitOperationsMax).map((chunk) => checkLocators(store, queue, chunk)),
  )
  const due = checked.flat().filter(({ mayBeClaimed, needsLocator }) => mayBeClaimed || needsLocator)
  for (const chunk of inChunks(due, ROWS_PER_REPAIR)) {
    const rows = await getMany(
      store,
      chunk.map(({ key }) => key),
    )
    const repairs = chunk.flatMap(({ key, needsLocator }, at) => {
      const { value, version } = rows[at]!
      return (value && repairOf(queue, { key, value, version }, needsLocator)) ?? []
    })
    await requeue(context, repairs)
  }
}

/** Clears `needsLocator` if the job's locator is right. */
async function checkLocators(
  store: KeyValueStore,
  queue: string,
  candidates: readonly Candidate[],
): Promise<readonly Candidate[]> {
  if (!candidates.some(({ needsLocator }) => needsLocator)) return candidates
  const keys = candidates.map(({ position }) => rowKey(queue, 'used', position.id))
  const rows = await getMany(store, keys)
  return candidates.map((candidate, at) => {
    const { value, version } = rows[at]!
    const location = value && decodeLocator({ key: keys[at]!, value, version }).location
    return isSamePlace(location, candidate.position) ? { ...candidate, needsLocator: false } : candidate
  })
}

function repairOf(queue: string, stored: StoredRow, needsLocator: boolean): Requeue | undefined {
  const row = kindOf(stored.key) === 'run' ? withoutLabel(stored).row : stored
  const job = decodeJobOrError(row)
  if (job instanceof Error) return undefined
  const operations: Operation[] = needsLocator ? [putLocator(queue, job)] : []
  const isClaimed = 'by' in job
  // With `isMoved`, the job's last commit deletes the locator. That of an idempotency key expires instead.
  const isMarked = needsLocator && !job.isOnce && !job.isMoved
  if (isClaimed || isMarked) {
    const repaired = {
      ...job,
      // Unlike a recovery, this adds no attempt, because such a claim has counted it.
      ...(isClaimed && { losses: 1 }),
      ...(isMarked && { isMoved: true, identity: identityOf(job) }),
    }
    const label = stored.value.subarray(0, stored.value.length - row.value.length)
    operations.push({ kind: 'put', key: row.key, value: concatBytes([label, encodeJob(repaired, job.data)]) })
  }
  return operations.length === 0 ? undefined : { row, operations }
}

const inChunks = <Item>(items: readonly Item[], size: number): Item[][] =>
  Array.from({ length: Math.ceil(items.length / size) }, (_, at) => items.slice(at * size, (at + 1) * size))
