import { text, utf8 } from '../../foundation/bytes.ts'
import { type ErrorDetails, errorDetails } from '../../foundation/error-details.ts'
import type { CallOptions, Operation, StoredRow } from '../../ports/key-value/key-value-store.ts'
import type { BlockContext } from '../core/block-context.ts'
import { type BaseDeadLetter, readDeadLetterData } from '../core/dead-letter.ts'
import { errorText } from '../core/error-text.ts'
import { completionOperations, failureOf } from './job-outcome.ts'
import {
  DATA_BYTES_MAX,
  decodeMetadata,
  encodeJob,
  type JobMetadata,
  jobKey,
  partRange,
  rowKey,
  type StoredJob,
} from './job-rows.ts'

/** A job that has failed permanently. It is kept until it is replayed or discarded. */
export interface DeadLetter<Data = unknown> extends BaseDeadLetter<Data> {
  /** When the job was enqueued, in milliseconds since 1970. */
  readonly addedAtMs: number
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
  const { id, addedAt, begun, isOnce = false, errors = ['', ''], priority } = job
  const metadata: DeadLetterMetadata = { id, addedAt, begun, isOnce, errors, failedAt, priority, details }
  const value = Buffer.concat([utf8(`${JSON.stringify(metadata)}\n`), job.data])
  return { kind: 'put', key: rowKey(queue, 'dead', id), value }
}

/** Moves a row that cannot be decoded as a job to the dead letters, with the whole row as its data. */
export function deadLetterOfMalformed(
  queue: string,
  row: StoredRow,
  error: unknown,
  nowMs: number,
): Operation[] {
  const id = text(row.key).split('\0').at(-1)!
  const [message, details] = [errorText(error), errorDetails(error, { omitsStacks: true })]
  const data = row.value.subarray(0, DATA_BYTES_MAX)
  const job = { id, addedAt: nowMs, begun: 0, errors: [message, message] as const, priority: 0, data }
  return [
    ...completionOperations(queue, { key: row.key, id }, failureOf(message, details)),
    deadLetterOf(queue, job, nowMs, details),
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
  const { id, errors = ['', ''], begun, priority, isOnce, details } = metadata
  const commit = async (operations: readonly Operation[], options?: CallOptions): Promise<boolean> => {
    const remove: Operation = { kind: 'delete', key }
    const comparisons = [{ key, version }]
    return (await store.commit({ comparisons, operations: [remove, ...operations] }, options)).committed
  }
  return {
    id,
    data: decoded,
    attempts: begun,
    firstError: errors[0],
    error: errors[1],
    ...(details && { errorDetails: details }),
    addedAtMs: metadata.addedAt,
    failedAtMs: metadata.failedAt,
    discard: (options) => commit([], options),
    replay(options) {
      const value = encodeJob({ id, addedAt: metadata.addedAt, begun: 0, isOnce, errors }, data)
      const operations: Operation[] = [
        { kind: 'put', key: jobKey(queue, { id, priority, dueAt: runtime.clock.wallMs() }), value },
        { kind: 'delete', key: rowKey(queue, 'end', id) },
      ]
      if (isOnce) operations.push({ kind: 'put', key: rowKey(queue, 'used', id), value: utf8('{}') })
      return commit(operations, options)
    },
  }
}
