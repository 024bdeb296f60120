import { text, utf8 } from '../../foundation/bytes.ts'
import type { KeyRange, KeyValueStore, StoredRow } from '../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { errorText } from '../core/error-text.ts'
import type { Participant } from '../transaction/participant.ts'
import type { JobOptions } from './job-options.ts'
import { decodeOutcome, RESULT_LOST_WITH_WORKER } from './job-outcome.ts'
import { DATA_BYTES_MAX, type JobMetadata, rowKey } from './job-rows.ts'
import type { NewJob } from './new-jobs.ts'

// Job callbacks deliver the outcome of a job to the saga that added it. A job with a `callback` name leaves its outcome
// in a row of that name, which does not expire. The saga deletes the row after reading it.

/**
 * Maximum number of callback rows per page, so that they can be deleted in one commit, with room for a few more
 * operations.
 */
const PAGE_ROWS = 120
/**
 * Maximum size of a page of job outcomes, so that they fit into one stored value together with the saga messages that
 * carry them.
 */
const PAGE_BYTES = DATA_BYTES_MAX / 2

/** What a job of `steps.jobs` stores for its saga. */
export type ForSaga = Pick<JobMetadata, 'callback' | 'failOn' | 'isReplayable'>

/** The internal interface through which transactions and sagas use a queue. */
export interface JobSource<Data = unknown> extends Participant<Data, JobOptions | undefined> {
  readonly hasKeyFunction: boolean
  /**
   * Validates a job and builds its rows. `data` is read before this returns, so the caller may mutate it afterwards.
   */
  create(data: Data, options: JobOptions, forSaga?: ForSaga): Promise<NewJob>
  /**
   * Cancels a job. `queue` names the queue to which it was added, which may differ from this one after the
   * application's code has changed.
   */
  cancel(queue: string, id: string, reason: string): Promise<unknown>
}

/** The final outcome of a job, as stored for the saga that waits for it. */
export interface Callback {
  readonly key: Uint8Array
  readonly callback: string
  readonly outcome: ReturnType<typeof decodeOutcome>
}

/** The saga run that waits for a job. */
export interface CallbackOwner {
  readonly saga: string
  readonly id: string
}

/** A callback name begins with the name of the saga and the id of the run. */
export function ownerOf(callback: string): CallbackOwner {
  const [saga = '', id = ''] = callback.split('\0')
  return { saga, id }
}

export const callbackRange = (queue: string, prefix: string): KeyRange =>
  prefixRange(rowKey(queue, 'callback', prefix))

/**
 * Reads, in pages, the job outcomes that are stored for a saga. A job has no result yet if `tx.confirm` has completed
 * it but its handler is still running. Such a job is omitted, and its page has `hasPending` set.
 */
export async function* readCallbacks(
  store: KeyValueStore,
  queue: string,
  prefix: string,
): AsyncGenerator<{ readonly callbacks: readonly Callback[]; readonly hasPending: boolean }> {
  for (let range = callbackRange(queue, prefix), isLast = false; !isLast;) {
    const rows: StoredRow[] = []
    let sizeBytes = 0
    for await (const row of store.range(range, { limit: PAGE_ROWS })) {
      sizeBytes += row.value.length
      if (sizeBytes > PAGE_BYTES && rows.length > 0) break
      rows.push(row)
    }
    if (rows.length === 0) return
    isLast = rows.length < PAGE_ROWS && sizeBytes <= PAGE_BYTES
    range = { ...range, from: Uint8Array.of(...rows.at(-1)!.key, 0) }
    const sessions = new Map<string, Promise<boolean>>()
    const isAlive = (session: string): Promise<boolean> => {
      if (!sessions.has(session))
        sessions.set(
          session,
          store.get(utf8(session)).then(({ exists }) => exists),
        )
      return sessions.get(session)!
    }
    const found = await Promise.all(rows.map((row) => finalOf(store, queue, row, isAlive)))
    const callbacks = found.filter((each) => each !== undefined)
    yield { callbacks, hasPending: callbacks.length < rows.length }
  }
}

async function finalOf(
  store: KeyValueStore,
  queue: string,
  { key, value, version }: StoredRow,
  isAlive: (session: string) => Promise<boolean>,
): Promise<Callback | undefined> {
  const callback = text(key.subarray(rowKey(queue, 'callback').length))
  let outcome: Callback['outcome']
  try {
    outcome = decodeOutcome(queue, JSON.stringify(callback), value)
  } catch (error) {
    // Report a malformed outcome row as a failed job.
    outcome = { error: errorText(error) }
  }
  if (outcome.pending === undefined) return { key, callback, outcome }
  // A pending result is lost if its worker died before storing it. Check the session first and the row second: a worker
  // stores the result before closing its session, so the opposite order could report a stored result as lost.
  if ((await isAlive(outcome.pending.session)) || (await store.get(key)).version !== version) return undefined
  return { key, callback, outcome: { lost: RESULT_LOST_WITH_WORKER, token: outcome.pending.token } }
}

const REPLAYED = '\0replayed'

/** The callback of a job whose dead letter was replayed. It is a second outcome, so it gets a row of its own. */
export const replayedCallback = (callback: string): string =>
  isReplayed(callback) ? callback : callback + REPLAYED

export const isReplayed = (callback: string): boolean => callback.endsWith(REPLAYED)
