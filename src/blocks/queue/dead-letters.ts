import { text, utf8 } from '../../foundation/bytes.ts'
import { type ErrorDetails, errorDetails } from '../../foundation/error-details.ts'
import type { CallOptions, Operation, StoredRow } from '../../ports/key-value/key-value-store.ts'
import type { BlockContext } from '../core/block-context.ts'
import { type BaseDeadLetter, readDeadLetterData } from '../core/dead-letter.ts'
import { errorText } from '../core/error-text.ts'
import { nextMoment } from './job-id.ts'
import { enqueue, putLocator } from './job-moves.ts'
import { completionOperations, failureOf, type Outcomes } from './job-outcome.ts'
import {
  DATA_BYTES_MAX,
  decodeMetadata,
  type JobMetadata,
  partRange,
  rowKey,
  type StoredJob,
} from './job-rows.ts'

/** A job that has failed permanently. It is kept until it is replayed or discarded. */
export interface DeadLetter<Data = unknown> extends BaseDeadLetter<Data> {
  /** When the job was enqueued, in milliseconds since 1970. */
  readonly addedAtMs: number
  readonly key?: string
}

interface DeadLetterMetadata extends JobMetadata {
  readonly failedAt: number
  readonly priority: number
  readonly details?: ErrorDetails
}

type FailedJob = JobMetadata & Pick<StoredJob, 'priority' | 'data'>

export function deadLetterOf(
  queue: string,
  job: FailedJob,
  failedAt: number,
  details: ErrorDetails,
): Operation {
  const { id, addedAt, begun, isOnce = false, errors = ['', ''], priority, group } = job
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

/** `read` decodes the data as a worker does. */
export async function* readDeadLetters<Data>(
  context: BlockContext,
  queue: string,
  read: (bytes: Uint8Array) => Promise<Data>,
  options?: CallOptions,
): AsyncGenerator<DeadLetter<Data>> {
  for await (const row of context.store.range(partRange(queue, 'dead'), options)) {
    const { metadata, data } = decodeLetter(row)
    const decoded = await readDeadLetterData(data, read)
    yield letterOf(context, queue, row, { metadata, data, decoded })
  }
}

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

function letterOf<Data>(
  { store, runtime }: BlockContext,
  queue: string,
  { key, version }: StoredRow,
  { metadata, data, decoded }: ReturnType<typeof decodeLetter> & { readonly decoded: Data },
): DeadLetter<Data> {
  const { id, errors = ['', ''], begun, priority, isOnce, details, group } = metadata
  const commit = async (operations: readonly Operation[], options?: CallOptions): Promise<boolean> => {
    const remove: Operation = { kind: 'delete', key }
    const comparisons = [{ key, version }]
    return (await store.commit({ comparisons, operations: [remove, ...operations] }, options)).committed
  }
  return {
    id,
    data: decoded,
    ...(group !== undefined && { key: group }),
    attempts: begun,
    firstError: errors[0],
    error: errors[1],
    ...(details && { errorDetails: details }),
    addedAtMs: metadata.addedAt,
    failedAtMs: metadata.failedAt,
    discard: (options) => commit([], options),
    replay(options) {
      const { atMs, order } = nextMoment(runtime)
      const job = { id, addedAt: atMs, dueAt: atMs, order, priority, begun: 0, isOnce, errors, group, data }
      const removeOutcome: Operation = { kind: 'delete', key: rowKey(queue, 'end', id) }
      return commit([...enqueue(queue, job), putLocator(queue, job), removeOutcome], options)
    },
  }
}
