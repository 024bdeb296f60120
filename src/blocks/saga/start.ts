import { text, utf8 } from '../../foundation/bytes.ts'
import { toJson } from '../../foundation/to-json.ts'
import type { CallOptions, Comparison, Operation } from '../../ports/key-value/key-value-store.ts'
import { absent } from '../../ports/key-value/version.ts'
import { currentTraceParent } from '../../tracing/trace-parent.ts'
import type { BlockContext } from '../core/block-context.ts'
import type { StandardSchema } from '../keyspace/standard-schema.ts'
import { jsonCodec } from '../keyspace/value-codec.ts'
import { encodeJob, type Holder } from '../queue/job-rows.ts'
import type { NewJob } from '../queue/new-jobs.ts'
import type { Participant } from '../transaction/participant.ts'
import { checkDataSize } from './storage/journal.ts'
import {
  checkSagaId,
  enqueueSaga,
  type Parent,
  queueKeyOf,
  type RunRecord,
  rowKey,
} from './storage/saga-rows.ts'

/** The part of a saga's definition that is needed to start it. */
export interface SagaType {
  readonly context: BlockContext
  readonly name: string
  readonly version: number
  readonly schema: StandardSchema<unknown> | undefined
}

/** The internal interface through which transactions, reservations and parent sagas use a saga. */
export interface SagaHandle<Input = unknown> extends SagaType, Participant<Input, { readonly id: string }> {
  /**
   * Starts a worker that the application did not ask for. It does not check access first: it reports a missing role,
   * and keeps retrying.
   */
  workInBackground(): AsyncDisposable
}

interface NewSaga {
  readonly id: string
  readonly input: unknown
  readonly parent?: Parent
}

/** The contents of the commit that starts a saga. */
export interface SagaStart {
  readonly id: string
  readonly run: RunRecord
  /** The input, as JSON. */
  readonly input: Uint8Array
  /** A comparison that succeeds only if no saga has this id. */
  readonly unused: Comparison
  /** The last operation enqueues the saga. */
  readonly operations: readonly Operation[]
}

export async function newSaga(
  { context, name, version, schema }: SagaType,
  { id, input, parent }: NewSaga,
): Promise<SagaStart> {
  checkSagaId(id)
  const value =
    input === undefined && schema === undefined ? undefined : text(await jsonCodec(schema).encode(input))
  const json = toJson(value === undefined ? {} : { input: JSON.parse(value) })
  checkDataSize(json, `the input of the saga ${name}`)
  const startedAt = Math.ceil(context.runtime.clock.wallMs())
  const trace = currentTraceParent()
  const run: RunRecord = {
    ...{ version, phase: 'running', startedAt, dueAt: startedAt },
    ...(parent && { parent }),
    ...(trace && { trace }),
  }
  const key = rowKey(name, 'run', id)
  const encoded = utf8(json)
  const operations: Operation[] = [
    { kind: 'put', key, value: utf8(JSON.stringify(run)) },
    { kind: 'put', key: rowKey(name, 'log', id, ''), value: encoded },
    enqueueSaga(name, id, run, startedAt),
  ]
  return { id, run, input: encoded, unused: { key, version: absent }, operations }
}

/** Converts a start into a job that the worker `by` claims in the same commit. */
export function asClaimedJob(saga: string, start: SagaStart, by: Holder, data: Uint8Array): NewJob {
  const { id, run, unused, operations } = start
  const key = queueKeyOf(saga, id, run)
  const stored = { id, addedAt: run.startedAt, begun: 1, by, key, priority: 0, dueAt: run.dueAt, data }
  const claimedRow: Operation = { kind: 'put', key, value: encodeJob(stored, data) }
  return { id, unused, stored, operations: operations.with(-1, claimedRow) }
}

/**
 * Starts a saga unless its id exists. Returns whether it was a duplicate, or undefined if the claim `holding` was lost.
 */
export async function startSaga(
  { store }: BlockContext,
  { unused, operations }: SagaStart,
  { holding, ...call }: CallOptions & { readonly holding?: Comparison },
): Promise<boolean | undefined> {
  const comparisons = [unused, ...(holding === undefined ? [] : [holding])]
  const result = await store.commit({ comparisons, operations }, call)
  if (result.committed) return false
  return result.found[0] === absent ? undefined : true
}
