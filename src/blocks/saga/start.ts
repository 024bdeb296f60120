import { equalBytes, text, utf8 } from '../../foundation/bytes.ts'
import { toJson } from '../../foundation/json/to-json.ts'
import type { CallOptions, Comparison, Operation } from '../../ports/key-value/key-value-store.ts'
import { absent } from '../../ports/key-value/version.ts'
import { currentTraceParent } from '../../tracing/trace-parent.ts'
import type { CallKind } from '../core/admission/call-queue.ts'
import { commitInBurst } from '../core/admission/commit-in-burst.ts'
import type { BlockContext } from '../core/block-context.ts'
import { keyScopes, resolvedId, scopedId } from '../core/key-scope.ts'
import { logOf } from '../core/monitor.ts'
import { readBySchema } from '../keyspace/read-by-schema.ts'
import type { StandardSchema } from '../keyspace/standard-schema.ts'
import { jsonCodec } from '../keyspace/value-codec.ts'
import { nextMoment } from '../queue/job-id.ts'
import type { KeyOptions } from '../queue/keys/key-limits.ts'
import { requireKey } from '../queue/keys/missing-key.ts'
import { withKey } from '../queue/keys/with-key.ts'
import type { NewJob } from '../queue/new-jobs.ts'
import type { Creation } from '../transaction/creations.ts'
import type { OptionalWrites, Participant } from '../transaction/participant.ts'
import { checkDataSize } from './storage/journal.ts'
import { putOverflow, putRun } from './storage/run-index.ts'
import { enqueueSaga, jobOfSaga } from './storage/saga-queues.ts'
import { checkSagaId, type Parent, type RunRecord, rowKey } from './storage/saga-rows.ts'

export const startsOf = (saga: string): CallKind => ({
  name: `starts of the saga ${saga}`,
  advice: 'start several in one transaction with tx.start',
  requests: 1,
})

/** The part of a saga's definition that is needed to start it. */
export interface SagaType {
  readonly context: BlockContext
  readonly name: string
  readonly version: number
  readonly schema: StandardSchema<unknown> | undefined
  readonly keys: KeyOptions<never>
}

/** The internal interface through which transactions, reservations and parent sagas use a saga. */
export interface SagaHandle<Input = unknown>
  extends SagaType,
    Participant<Input, Pick<NewSaga, 'id' | 'key'>> {
  /**
   * Starts a worker for this saga on behalf of another Dure feature, without the application calling `saga.work`.
   * Unlike `work`, it does not check permissions first: it reports a missing role, and keeps retrying.
   * `keepMsOf` gives a run its own retention, from its stored input.
   */
  workInBackground(concurrency: number, keepMsOf?: (input: unknown) => number | undefined): AsyncDisposable
}

interface NewSaga {
  readonly id: string
  readonly input: unknown
  readonly key?: string | undefined
  readonly parent?: Parent
  /** The key of a child whose saga has no `key` function. */
  readonly inheritedKey?: (() => string | undefined) | undefined
  readonly staysKeyless?: boolean
  readonly undoOn?: readonly string[] | undefined
  readonly keptKeys?: RunRecord['keptKeys']
}

/** The contents of the commit that starts a saga. */
export interface SagaStart extends Creation {
  readonly id: string
  readonly run: RunRecord
  /** The input, as JSON. */
  readonly input: Uint8Array
  /** A comparison that succeeds only if no saga has this id. */
  readonly unused: Comparison
  /** The writes that create the saga. The first one writes its row in the job queue. */
  readonly operations: readonly Operation[]
}

export async function newSaga(
  { context, name, version, schema, keys }: SagaType,
  { id: givenId, input, key: explicitKey, parent, inheritedKey, staysKeyless, undoOn, keptKeys }: NewSaga,
): Promise<SagaStart> {
  checkSagaId(givenId)
  // A child has no option for its key, so its worker gives it one.
  if (parent === undefined) requireKey('saga', name, keys, explicitKey)
  const moment = nextMoment(context.runtime)
  const { data: encoded, group = inheritedKey?.() } = await withKey(
    encodeInput({ name, schema }, input),
    keys,
    {
      data: input,
      key: explicitKey,
      read: schema && ((bytes) => readBySchema(schema, JSON.parse(text(bytes)).input)),
    },
  )
  const repeated = keyScopes.getStore()?.isUndo
    ? await repeatedId(context, name, givenId, encoded)
    : undefined
  const id = parent === undefined ? scopedId(rowKey(name, 'run'), givenId) : givenId
  if (repeated !== undefined && repeated !== id)
    logOf(context).warnOnce(
      { event: 'undo-repeats-start', where: `saga ${name}` },
      `saga ${name}: an undo repeated the start of its step, which starts a second saga: use saga.get(key) to reach the first`,
    )
  const startedAt = Math.ceil(context.runtime.clock.wallMs())
  const trace = currentTraceParent()
  const run: RunRecord = {
    runId: context.runtime.random.id().toString(36),
    version,
    phase: 'running',
    startedAt,
    dueAt: startedAt,
    ...(group !== undefined && { group, dueAt: moment.atMs, order: moment.order }),
    ...(group === undefined && staysKeyless && { staysKeyless }),
    ...(parent && { parent, owner: parent }),
    ...(undoOn !== undefined && undoOn.length > 0 && { undoOn }),
    ...(keptKeys && { keptKeys }),
    ...(trace && { trace }),
  }
  return startOf(name, id, run, encoded)
}

/** Returns the id of the saga that the step has started with this id and input, if there is one. */
async function repeatedId(
  { store }: BlockContext,
  name: string,
  givenId: string,
  input: Uint8Array,
): Promise<string | undefined> {
  const id = resolvedId(rowKey(name, 'run'), givenId)
  const { value } = await store.get(rowKey(name, 'log', id, ''))
  return value !== undefined && equalBytes(value, input) ? id : undefined
}

export function startOf(name: string, id: string, run: RunRecord, encoded: Uint8Array): SagaStart {
  const key = rowKey(name, 'run', id)
  const [put, ...entries] = putRun(name, id, run)
  const operations: Operation[] = [
    ...enqueueSaga(name, id, run, Math.max(run.startedAt, run.dueAt)),
    put!,
    { kind: 'put', key: rowKey(name, 'log', id, ''), value: encoded },
    ...entries,
  ]
  const optional: OptionalWrites = {
    operations: entries,
    owner: `saga ${name}`,
    pack: (all) => putOverflow(name, run.runId, all),
  }
  return { id, run, input: encoded, optional, unused: { key, version: absent }, operations }
}

/** Validates a saga's input, and encodes it for storage. */
export async function encodeInput(
  { name, schema }: Pick<SagaType, 'name' | 'schema'>,
  input: unknown,
): Promise<Uint8Array> {
  const data = input === undefined && schema === undefined ? undefined : await jsonCodec(schema).encode(input)
  const json = toJson(data === undefined ? {} : { input: JSON.parse(text(data)) })
  checkDataSize(json, `the input of the saga ${name}`)
  return utf8(json)
}

/**
 * Converts the writes that start a saga into a job that a worker can add and claim in one commit. `data` is an empty
 * payload, because the saga's input is stored in its journal.
 */
export function asJob(saga: string, { id, run, unused, operations }: SagaStart, data: Uint8Array): NewJob {
  // A saga that reuses an id is claimed separately, so that its worker reads the marker.
  const claimIf = [{ key: rowKey(saga, 'used', id), version: absent }]
  return { id, unused, claimIf, operations, stored: { ...jobOfSaga(saga, id, run, run.startedAt).job, data } }
}

/**
 * Starts a saga unless its id exists. Returns true if the id existed, false if the saga was started, and undefined if
 * the caller has lost the claim that it passed as `holding`.
 */
export async function startSaga(
  { context, name }: Pick<SagaType, 'context' | 'name'>,
  { unused, operations }: SagaStart,
  { holding, ...call }: CallOptions & { readonly holding?: Comparison },
): Promise<boolean | undefined> {
  const comparisons = [unused, ...(holding === undefined ? [] : [holding])]
  const result = await commitInBurst(context, startsOf(name), { comparisons, operations }, call)
  if (result.committed) return false
  return result.found[0] === absent ? undefined : true
}
