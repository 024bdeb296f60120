import { utf8 } from '../../foundation/bytes.ts'
import type { Names } from '../../foundation/check-names.ts'
import { described } from '../../foundation/described.ts'
import type { CallOptions, Comparison, Operation } from '../../ports/key-value/key-value-store.ts'
import { limits, refuseArgument } from '../../ports/key-value/limits.ts'
import { absent } from '../../ports/key-value/version.ts'
import { currentTraceParent } from '../../tracing/trace-parent.ts'
import type { BlockContext, BlockRuntime } from '../core/block-context.ts'
import { countThatFits } from './commit-size.ts'
import {
  DATA_BYTES_MAX,
  encodeJob,
  type Holder,
  jobKey,
  PRIORITY_MAX,
  rowKey,
  type StoredJob,
} from './job-rows.ts'

export interface JobOptions {
  /** Not before so many milliseconds. */
  readonly delayMs?: number
  /** From -9 to 9, 0 by default: jobs of a higher priority begin first. */
  readonly priority?: number
  /** One job under this key, however often it is added, until a day after it has ended. */
  readonly idempotencyKey?: string
}

export const jobNames: Names<JobOptions> = { delayMs: true, priority: true, idempotencyKey: true }

/** What a commit does that adds a job. */
export interface NewJob {
  readonly id: string
  readonly operations: readonly Operation[]
  /** Holds while no other job has its idempotency key. */
  readonly unused: Comparison | undefined
  /** As its row will say. */
  readonly stored: Omit<StoredJob, 'version'>
}

/** `by`: who has begun it when it is added. */
export function newJob(
  runtime: BlockRuntime,
  queue: string,
  { data, order, by }: { readonly data: Uint8Array; readonly order: number; readonly by?: Holder },
  options: JobOptions,
): NewJob {
  const { delayMs = 0, priority = 0, idempotencyKey } = options
  // A text would be appended to the time, and the job would never begin.
  if (!(Number.isFinite(delayMs) && delayMs >= 0 && delayMs <= limits.ttlMsMax)) {
    refuseArgument(`delayMs is ${described(delayMs)}`, `use milliseconds from 0 to ${limits.ttlMsMax}`)
  }
  if (!(Number.isInteger(priority) && Math.abs(priority) <= PRIORITY_MAX)) {
    refuseArgument(
      `priority is ${described(priority)}`,
      `use a whole number from -${PRIORITY_MAX} to ${PRIORITY_MAX}`,
    )
  }
  if (data.length > DATA_BYTES_MAX) {
    refuseArgument(
      `the data of the job has ${data.length} bytes`,
      `at most ${DATA_BYTES_MAX} are accepted: store it elsewhere, and add its key`,
    )
  }
  const isOnce = idempotencyKey !== undefined
  const id = isOnce ? checkKey(idempotencyKey) : runtime.random.id().toString(36)
  const addedAt = Math.ceil(runtime.clock.wallMs())
  const dueAt = addedAt + delayMs
  const key = jobKey(queue, { id, priority, dueAt, order })
  const trace = currentTraceParent()
  const note = {
    ...{ id, addedAt, begun: by === undefined ? 0 : 1 },
    ...(isOnce && { isOnce }),
    ...(by && { by }),
    ...(trace && { trace }),
  }
  const stored = { ...note, key, priority, dueAt, data }
  const put: Operation = { kind: 'put', key, value: encodeJob(note, data) }
  if (!isOnce) return { id, operations: [put], unused: undefined, stored }
  const used = rowKey(queue, 'used', id)
  return {
    id,
    operations: [put, { kind: 'put', key: used, value: utf8('{}') }],
    unused: { key: used, version: absent },
    stored,
  }
}

/** Adds them in as few commits as they fit in; answers with those that were there already. */
export async function addJobs(
  { store }: BlockContext,
  jobs: readonly NewJob[],
  options: CallOptions,
): Promise<ReadonlySet<NewJob>> {
  const duplicates = new Set<NewJob>()
  const ids = new Set<string>()
  for (const job of jobs) {
    if (ids.has(job.id)) duplicates.add(job)
    ids.add(job.id)
  }
  let left = jobs.filter((job) => !duplicates.has(job))
  while (left.length > 0) {
    const batch = left.slice(0, countThatFits(left))
    const keyed = batch.filter(({ unused }) => unused !== undefined)
    const comparisons = keyed.map(({ unused }) => unused!)
    const operations = batch.flatMap((job) => job.operations)
    const result = await store.commit({ comparisons, operations }, options)
    if (result.committed) left = left.slice(batch.length)
    else {
      for (const [at, job] of keyed.entries()) if (result.found[at] !== absent) duplicates.add(job)
      left = left.filter((job) => !duplicates.has(job))
    }
  }
  return duplicates
}

function checkKey(key: string): string {
  const isKey = typeof key === 'string' && key !== '' && !key.includes('\0') && key.isWellFormed()
  if (isKey && key.length <= limits.idempotencyKeyCharactersMax) return key
  return refuseArgument(
    `the idempotency key is ${described(key)}`,
    `use a text of 1 to ${limits.idempotencyKeyCharactersMax} characters`,
  )
}
