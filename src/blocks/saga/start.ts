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

/** What is needed to start a saga. */
export interface SagaType {
  readonly context: BlockContext
  readonly name: string
  readonly version: number
  readonly schema: StandardSchema<unknown> | undefined
}

/** What other blocks, and other sagas, use of a saga. */
export interface SagaHandle<Input = unknown> extends SagaType, Participant<Input, { readonly id: string }> {
  /** Starts a worker that the application did not ask for. It does not check access first: it reports a missing role, and keeps retrying. */
  workInBackground(): AsyncDisposable
}

interface NewSaga {
  readonly id: string
  readonly input: unknown
  readonly parent?: Parent
}

/** What a commit does that starts a saga. */
export interface SagaStart {
  readonly id: string
  readonly run: RunRecord
  /** As JSON. */
  readonly input: Uint8Array
  /** Holds while there is no saga with its id. */
  readonly unused: Comparison
  /** The last one puts it in line. */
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

/** The same start as a job that a worker has from the beginning. */
export function asClaimedJob(saga: string, start: SagaStart, by: Holder, data: Uint8Array): NewJob {
  const { id, run, unused, operations } = start
  const key = queueKeyOf(saga, id, run)
  const stored = { id, addedAt: run.startedAt, begun: 1, by, key, priority: 0, dueAt: run.dueAt, data }
  const claimedRow: Operation = { kind: 'put', key, value: encodeJob(stored, data) }
  return { id, unused, stored, operations: operations.with(-1, claimedRow) }
}

/** Starts a saga unless there is one with its id. Answers whether there was; undefined when `holding` was lost. */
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
