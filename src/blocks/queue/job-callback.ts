import { text, utf8 } from '../../foundation/bytes.ts'
import type { KeyRange, KeyValueStore, StoredRow } from '../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { errorText } from '../core/error-text.ts'
import type { Participant } from '../transaction/participant.ts'
import { decodeOutcome, RESULT_LOST_WITH_WORKER } from './job-outcome.ts'
import { DATA_BYTES_MAX, rowKey } from './job-rows.ts'
import type { JobOptions, NewJob } from './new-jobs.ts'

// A job with a `callback` leaves its outcome in a row of that name, which does not expire. Its reader deletes the row.

/** The rows of a page can be deleted in one commit, with room for a few more operations. */
const PAGE_ROWS = 120
/** The outcomes of a page fit into one value, with room for their messages. */
const PAGE_BYTES = DATA_BYTES_MAX / 2

/** The internal interface through which transactions and sagas use a queue. */
export interface JobSource<Data = unknown> extends Participant<Data, JobOptions | undefined> {
  /** Validates a job and builds its rows. It captures `data` before it returns. */
  create(data: Data, options: JobOptions, callback?: string): Promise<NewJob>
  /** `queue` is where the job was added, which new code may no longer use. */
  cancel(queue: string, id: string, reason: string): Promise<unknown>
}

/** The final outcome of a job with a callback. */
export interface Callback {
  readonly key: Uint8Array
  readonly callback: string
  readonly outcome: ReturnType<typeof decodeOutcome>
}

export const callbackRange = (queue: string, prefix: string): KeyRange =>
  prefixRange(rowKey(queue, 'callback', prefix))

/** Reads callbacks in pages. It leaves out those of confirmed jobs whose handlers still run, and sets `hasPending`. */
export async function* readCallbacks(
  store: KeyValueStore,
  queue: string,
  prefix: string,
): AsyncGenerator<{ readonly callbacks: readonly Callback[]; readonly hasPending: boolean }> {
  for (let range = callbackRange(queue, prefix), isLast = false; !isLast; ) {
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
    // The reader sees a malformed row as a failed job.
    outcome = { error: errorText(error) }
  }
  if (outcome.pending === undefined) return { key, callback, outcome }
  // The row is read again after the session, because a worker stores the result before it closes its session.
  if ((await isAlive(outcome.pending.session)) || (await store.get(key)).version !== version) return undefined
  return { key, callback, outcome: { lost: RESULT_LOST_WITH_WORKER } }
}
