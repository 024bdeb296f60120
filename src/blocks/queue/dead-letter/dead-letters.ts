import { checkOptions, type Names } from '../../../foundation/check-names.ts'
import { described } from '../../../foundation/text/described.ts'
import type { CallOptions, StoredRow } from '../../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import { callNames } from '../../../ports/key-value/names.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { type BaseDeadLetter, readDeadLetterData } from '../../core/dead-letter.ts'
import { runsOf } from '../job-rows.ts'
import { type DeadLetterMetadata, decodeLetter, pagesOf } from './dead-letter-rows.ts'
import { type DiscardOptions, resolveDeadLetter } from './resolve-dead-letters.ts'

/** A job that has failed permanently. It is kept until it is replayed or discarded, or for the queue's `keepFailedMs`. */
export interface DeadLetter<Data = unknown> extends BaseDeadLetter<Data> {
  /** When the job was enqueued, in milliseconds since 1970. */
  readonly addedAtMs: number
  /** The job's key, if it has one. */
  readonly key?: string
  /** The job's name, if it has one. */
  readonly name?: string
  /** The run whose `steps.jobs` added the job. Once that run is compensated, `replay` rejects with `invalid`. */
  readonly sagaRun?: { readonly saga: string; readonly id: string }
  /** Deletes the dead letter. Returns false if it was already replayed or discarded. */
  discard(options?: DiscardOptions): Promise<boolean>
}

/** Selects a page of dead letters, which are sorted by id. */
export interface DeadLetterOptions extends CallOptions {
  /** Starts after this id, which need not be a dead letter any more. */
  readonly after?: string | undefined
  /** Maximum number of dead letters (default: all). */
  readonly limit?: number | undefined
}

const listNames: Names<DeadLetterOptions> = { after: true, limit: true, ...callNames }

/** Yields dead letters in id order. `read` decodes the data as a worker does. */
export async function* readDeadLetters<Data>(
  context: BlockContext,
  queue: string,
  read: (bytes: Uint8Array) => Promise<Data>,
  options: DeadLetterOptions = {},
): AsyncGenerator<DeadLetter<Data>> {
  checkOptions('queue.deadLetters', options, listNames)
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

function letterOf<Data>(
  context: BlockContext,
  queue: string,
  row: StoredRow,
  metadata: DeadLetterMetadata,
  data: Data,
): DeadLetter<Data> {
  const { id, errors = ['', ''], begun, details, group, name, addedAt, failedAt, sagaRun } = metadata
  return {
    id,
    data,
    ...(group !== undefined && { key: group }),
    ...(name !== undefined && { name }),
    ...(sagaRun && { sagaRun }),
    attempts: begun,
    runs: runsOf(metadata),
    firstError: errors[0],
    error: errors[1],
    ...(details && { errorDetails: details }),
    addedAtMs: addedAt,
    failedAtMs: failedAt,
    discard: (options) => resolveDeadLetter(context, queue, row, 'discard', options),
    replay: (options) => resolveDeadLetter(context, queue, row, 'replay', options),
  }
}
