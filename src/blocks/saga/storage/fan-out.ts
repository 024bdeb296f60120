import { utf8 } from '../../../foundation/bytes.ts'
import { DureError } from '../../../foundation/errors.ts'
import type {
  CallOptions,
  Comparison,
  KeyRange,
  KeyValueStore,
  Operation,
} from '../../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import { readPages } from '../../core/rows/read-pages.ts'
import { jobIdPrefix, tokenPrefix } from '../../core/rows/saga-runs.ts'
import { decodeLocator } from '../../queue/find-job.ts'
import { rowKey as queueKey } from '../../queue/job-rows.ts'
import { hashOf } from '../../queue/keys/group-rows.ts'
import { deleteRows } from './delete-rows.ts'
import { lastPartOf } from './run-index.ts'
import { type Failure, type JobsRecord, readRecord, rowKey, type StepEnd } from './saga-rows.ts'

// Storage for a fan-out (one call of `steps.jobs`): a state row that tracks which jobs have ended, and rows with their
// outcomes. Any worker of the saga may write them without claiming the saga, by compare-and-set on the state row.

const CANCELLATIONS_AT_ONCE = 32
const LOCATORS_PER_PAGE = 1_000

/** Identifies one call of `steps.jobs`. The token is never reused, even if the saga's id is. */
export interface FanOutId {
  readonly saga: string
  readonly id: string
  readonly token: string
}

export interface FanOutState {
  readonly step: string
  readonly generation: number
  readonly count: number
  /** Whether the step waits for all jobs even after one has failed. */
  readonly allSettled: boolean
  /** A bitmap, in base64, of the jobs whose outcome was collected. */
  readonly collected: string
  readonly collectedCount: number
  /** The first job failure, which fails the step. Never set with `allSettled`. */
  readonly failed?: Failure | undefined
  /** Whether the saga was sent the message that ends the step. */
  readonly isReported?: boolean | undefined
}

/** The outcome of a job. `lost` says why a job that is done has no known result. */
export type JobEnd = StepEnd & { readonly lost?: string }

/** The outcome of the job for the input at this index. */
export type IndexedEnd = readonly [index: number, end: JobEnd]

const stateKey = ({ saga, id, token }: FanOutId): Uint8Array => rowKey(saga, 'fan', id, `a${token}`)
const outcomesKey = ({ saga, id, token }: FanOutId, first: string): Uint8Array =>
  rowKey(saga, 'fan', id, `b${token}\0${first}`)

export { jobIdPrefix, tokenPrefix }

/** Each retry of a step has its own token, so that a delayed outcome of an earlier try does not count. */
export const fanOutId = (
  { saga, id }: Omit<FanOutId, 'token'>,
  { token, retries }: JobsRecord,
): FanOutId => ({
  saga,
  id,
  token: retries === undefined ? token : `${token}.${retries}`,
})

/** The retries of a step share the ids of their jobs, and the outcomes of those that have succeeded. */
const firstToken = ({ token }: FanOutId): string => token.split('.')[0]!

const outcomesRange = (fanOut: FanOutId): KeyRange => ({
  from: rowKey(fanOut.saga, 'fan', fanOut.id, `b${firstToken(fanOut)}`),
  to: rowKey(fanOut.saga, 'fan', fanOut.id, `b${firstToken(fanOut)}/`),
})

/** The results of jobs whose dead letters were replayed. They are kept apart, because the step may have returned already. */
const replayedKey = (fanOut: FanOutId, batch = ''): Uint8Array =>
  rowKey(fanOut.saga, 'fan', fanOut.id, `b?${firstToken(fanOut)}\0${batch}`)

/** Exists once a job of the step has ended with `tx.confirm`. It outlasts the outcomes, until the journal is deleted. */
export const confirmedKey = (fanOut: FanOutId): Uint8Array =>
  rowKey(fanOut.saga, 'fan', fanOut.id, `b!${firstToken(fanOut)}`)

/** Exists once a job of the step was erased, and for as long as `confirmedKey`. */
export const erasedKey = (fanOut: FanOutId): Uint8Array =>
  rowKey(fanOut.saga, 'fan', fanOut.id, `b#${firstToken(fanOut)}`)

export const putConfirmed = (fanOut: FanOutId): Operation => ({
  kind: 'put',
  key: confirmedKey(fanOut),
  value: utf8('{}'),
})

export const jobIdOf = (fanOut: FanOutId, index: number | ''): string =>
  `${jobIdPrefix(firstToken(fanOut))}-${index}`

/**
 * Each job that `steps.jobs` adds carries a callback string, which identifies the step that gets its outcome. Returns
 * the prefix that these strings share for all sagas of this name.
 */
export const callbackPrefix = (saga: string): string => `${saga}\0`

export const callbackOf = ({ saga, id, token }: FanOutId, index: number): string =>
  `${callbackPrefix(saga)}${id}\0${token}\0${index}`

export function parseCallback(callback: string): FanOutId & { readonly index: number } {
  const [saga = '', id = '', token = '', index] = callback.split('\0')
  return { saga, id, token, index: Number(index) }
}

/**
 * The key of the row that tells a saga's workers to collect job outcomes from `queue`. It lies in the key range of the
 * sagas' inboxes (under an empty saga id), so the workers' existing watch of that range reports it.
 */
export const sourceKey = (saga: string, queue = ''): Uint8Array => rowKey(saga, 'in', '', queue)

export const putState = (fanOut: FanOutId, state: FanOutState): Operation => ({
  kind: 'put',
  key: stateKey(fanOut),
  value: utf8(JSON.stringify(state)),
})

/** Returns the write that stores a batch of job outcomes in one row. */
export const putOutcomes = (
  fanOut: FanOutId,
  ends: readonly IndexedEnd[],
  batch = `${ends[0]![0]}`,
): Operation => ({
  kind: 'put',
  key: outcomesKey(fanOut, batch),
  value: utf8(JSON.stringify({ ends })),
})

/** The key names all the jobs, because a result that is collected twice must not replace another batch. */
export const putReplayed = (fanOut: FanOutId, ends: readonly IndexedEnd[]): Operation => ({
  kind: 'put',
  key: replayedKey(fanOut, hashOf(ends.map(([index]) => index).join())),
  value: utf8(JSON.stringify({ ends })),
})

/** Reads the state row of a `steps.jobs` call. Returns undefined once the saga no longer waits for these jobs. */
export async function readState(
  store: KeyValueStore,
  fanOut: FanOutId,
  options?: CallOptions,
): Promise<{ readonly state: FanOutState; readonly row: Comparison } | undefined> {
  const key = stateKey(fanOut)
  const stored = await store.get(key, options)
  if (!stored.exists) return undefined
  const state = readRecord<FanOutState>(
    stored,
    `the jobs of ${fanOut.saga}/${fanOut.id}`,
    ({ collected }) => typeof collected === 'string',
  )
  return { state, row: { key, version: stored.version } }
}

/** Returns the outcomes so far, as a sparse array by index. Failures are stored only with `allSettled`, or for erased jobs. */
export const storedOutcomes = (store: KeyValueStore, fanOut: FanOutId): Promise<JobEnd[]> =>
  outcomesIn(store, fanOut, outcomesRange(fanOut))

export const replayedOutcomes = (store: KeyValueStore, fanOut: FanOutId): Promise<JobEnd[]> =>
  outcomesIn(store, fanOut, prefixRange(replayedKey(fanOut)))

async function outcomesIn(store: KeyValueStore, fanOut: FanOutId, range: KeyRange): Promise<JobEnd[]> {
  const what = `the job results of ${fanOut.saga}/${fanOut.id}`
  const all: JobEnd[] = []
  for await (const row of store.range(range)) {
    const { ends } = readRecord<{ readonly ends: readonly IndexedEnd[] }>(row, what, ({ ends }) =>
      Array.isArray(ends),
    )
    for (const [index, end] of ends) all[index] = end
  }
  return all
}

/** Returns the outcomes of all jobs, in the order of their inputs. */
export async function readOutcomes(store: KeyValueStore, fanOut: FanOutId, count: number): Promise<JobEnd[]> {
  const what = `the job results of ${fanOut.saga}/${fanOut.id}`
  const all = await storedOutcomes(store, fanOut)
  const found = Object.keys(all).length
  if (found === count) return all
  throw new DureError('corrupt', `${what} cannot be read: ${found} of ${count} are stored`)
}

/** Cancels those of the first `added` jobs whose outcomes have not been collected, so a repeated call skips the rest. */
export async function cancelOpenJobs(
  store: KeyValueStore,
  fanOut: FanOutId,
  added: number,
  cancel: (id: string) => Promise<unknown>,
): Promise<void> {
  const found = await readState(store, fanOut)
  const collected = found && new IndexSet(found.state)
  const open = Array.from({ length: added }, (_, index) => index).filter(
    (index) => collected?.has(index) === false,
  )
  await cancelFromLast(
    open.map((index) => jobIdOf(fanOut, index)),
    cancel,
  )
}

/**
 * Cancels the unfinished jobs whose ids have this prefix, and returns whether there were any. It needs no row of the saga,
 * so it also finds replayed dead letters, and the jobs of steps that have left the journal.
 */
export async function cancelJobsByPrefix(
  store: KeyValueStore,
  { queue, prefix }: { readonly queue: string; readonly prefix: string },
  cancel: (id: string) => Promise<unknown>,
  call?: CallOptions,
): Promise<boolean> {
  const open: string[] = []
  const locators = prefixRange(queueKey(queue, 'used', prefix))
  for await (const page of readPages(store, locators, { ...call, limit: LOCATORS_PER_PAGE }))
    for (const row of page) if (!decodeLocator(row).hasEnded) open.push(lastPartOf(row.key))
  const indexOf = (id: string): number => Number(id.slice(id.lastIndexOf('-') + 1))
  await cancelFromLast(
    open.toSorted((left, right) => indexOf(left) - indexOf(right)),
    cancel,
  )
  return open.length > 0
}

/** The last jobs are the waiting ones. Cancelling a running job first would free its worker to start the next. */
async function cancelFromLast(ids: string[], cancel: (id: string) => Promise<unknown>): Promise<void> {
  while (ids.length > 0) await Promise.all(ids.splice(-CANCELLATIONS_AT_ONCE).map((id) => cancel(id)))
}

/**
 * Cleans up after a `steps.jobs` call: deletes its state row, which stops workers from collecting job outcomes, and
 * then the stored outcomes unless they are to be kept.
 */
export async function closeFanOut(
  store: KeyValueStore,
  fanOut: FanOutId,
  keepsOutcomes: boolean,
): Promise<void> {
  await store.delete(stateKey(fanOut))
  if (!keepsOutcomes) await deleteRows(store, outcomesRange(fanOut), [])
}

/**
 * Deletes the rows of all `steps.jobs` calls of a saga, their state rows first. Each commit is conditional on
 * `comparisons`; returns false if one of them fails.
 */
export async function deleteFanOuts(
  store: KeyValueStore,
  saga: string,
  id: string,
  comparisons: readonly Comparison[],
): Promise<boolean> {
  const range = (part: string): KeyRange => prefixRange(rowKey(saga, 'fan', id, part))
  return (await deleteRows(store, range('a'), comparisons)) && deleteRows(store, range('b'), comparisons)
}

/** A set of job indexes, stored as the bitmap `FanOutState.collected`. */
export class IndexSet {
  readonly #bits: Buffer

  constructor({ collected, count }: Pick<FanOutState, 'collected' | 'count'>) {
    this.#bits = Buffer.alloc(Math.ceil(count / 8))
    this.#bits.write(collected, 'base64')
  }

  has(index: number): boolean {
    return (this.#bits[index >> 3]! & (1 << (index & 7))) !== 0
  }

  add(index: number): void {
    this.#bits[index >> 3]! |= 1 << (index & 7)
  }

  encode(): string {
    return this.#bits.toString('base64')
  }
}
