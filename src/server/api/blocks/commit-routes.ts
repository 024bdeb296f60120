import * as z from 'zod'
import type { Dure } from '../../../app/dure.ts'
import { Keyspace } from '../../../blocks/keyspace/keyspace.ts'
import { bytesCodec, encodeJson } from '../../../blocks/keyspace/value-codec.ts'
import { addInTransaction } from '../../../blocks/queue/admin.ts'
import { sendInTransaction } from '../../../blocks/saga/admin.ts'
import type { Tx } from '../../../blocks/transaction/tx.ts'
import { DureError } from '../../../foundation/errors.ts'
import { internal } from '../../../foundation/internal.ts'
import type { CallOptions } from '../../../ports/key-value/key-value-store.ts'
import { limits } from '../../../ports/key-value/limits.ts'
import { ALLOW_DUPLICATES, checkUniqueIndexes } from '../keys/unique-indexes.ts'
import { identifier, queueParams, resourceName, topicParams } from '../schemas.ts'
import { contextOf } from './conversions.ts'
import { transactOnce } from './idempotency.ts'
import { jobOptionsOf, newJobWithKey } from './job-schemas.ts'
import { heldLock } from './lock-routes.ts'
import { type Route, route } from './route.ts'
import { newRun, remoteSaga, runParams, sagaParams, signal } from './saga-routes.ts'
import { checkPublishable, newEvent, topicWithKey } from './topic-routes.ts'
import { confirmedJob } from './worker-routes.ts'

const listOf = <Item extends z.ZodType>(item: Item, description: string) =>
  z.array(item).max(limits.commitOperationsMax).default([]).meta({ description })

const entry = z.strictObject({
  keyspace: resourceName('The keyspace of the key.').default('default'),
  key: z.string().min(1),
})
const comparison = entry.extend({
  version: z
    .int()
    .min(0)
    .nullable()
    .meta({ description: 'The version that the key must have, or null if it must not exist.' }),
})
const put = entry
  .extend({
    value: z.unknown().optional().meta({ description: 'Any JSON value.' }),
    value_base64: z.base64().optional().meta({ description: 'Bytes, instead of `value`.' }),
    ttl_ms: z.int().min(limits.ttlMsMin).max(limits.ttlMsMax).optional(),
  })
  .refine(
    ({ value, value_base64 }) => (value === undefined) !== (value_base64 === undefined),
    'send either value or value_base64',
  )
const deduplicated = { idempotency_key: identifier('Skips this item if the key has been used.').optional() }

const commitRequest = z.strictObject({
  comparisons: listOf(comparison, 'Nothing is written unless all of them hold.'),
  holding: listOf(
    heldLock,
    'Locks that must still be held with these tokens, or the commit fails with `lease-lost`.',
  ),
  puts: listOf(put, 'Keys to write.'),
  allow_duplicates: z.boolean().optional().meta({ description: ALLOW_DUPLICATES }),
  deletes: listOf(entry, 'Keys to delete.'),
  jobs: listOf(newJobWithKey.extend(queueParams.shape), 'Jobs to add.'),
  events: listOf(newEvent.extend({ ...topicParams.shape, ...deduplicated }), 'Events to publish, in order.'),
  sagas: listOf(newRun.extend(sagaParams.shape), 'Sagas to start, unless their id exists.'),
  signals: listOf(
    signal.extend({ ...runParams.shape, ...deduplicated }),
    'Messages to running sagas, at most one for each.',
  ),
  confirm: listOf(confirmedJob, 'Claimed jobs to complete. If a claim has ended, nothing is written.'),
})
type CommitRequest = z.output<typeof commitRequest>

const commitResult = z.object({
  job_ids: z.array(z.string().nullable()).meta({
    description:
      'The id of each job, or null if it has `debounce` or `unique_key`, because an existing job may stand in for it.',
  }),
})

/** The handle checks no unique index, because the route does. */
const keyspaceOf = (dure: Dure, name: string): Keyspace<Uint8Array> =>
  new Keyspace(contextOf(dure).store, name, { codec: bytesCodec })

/**
 * Checks that a key still has the version that the request expects, or throws `comparison-failed`. The key is read in
 * the transaction, so the transaction commits only if the key stays unchanged.
 */
async function compare(
  dure: Dure,
  tx: Tx,
  { keyspace, key, version }: z.output<typeof comparison>,
): Promise<void> {
  const stored = await tx.get(keyspaceOf(dure, keyspace), key)
  const found = stored.exists ? stored.version : null
  if (found === version) return
  const describe = (each: number | null): string => (each === null ? 'no entry' : `the version ${each}`)
  throw new DureError(
    'comparison-failed',
    `the key ${JSON.stringify(key)} of ${keyspace} has ${describe(found)}, but the commit expects ${describe(version)}: read it again`,
  )
}

/** Performs the operations of a commit request inside the transaction `tx`. */
async function stage(
  dure: Dure,
  tx: Tx,
  body: CommitRequest,
  call: CallOptions,
): Promise<z.output<typeof commitResult>> {
  const claims = body.confirm.map(({ queue, ...job }) =>
    dure.queue<unknown, unknown>(queue).remote.attach(job, call),
  )
  for (const claim of await Promise.all(claims)) tx.confirm(claim)
  await Promise.all(body.comparisons.map((each) => compare(dure, tx, each)))
  for (const { keyspace, key, value, value_base64, ttl_ms } of body.puts) {
    const bytes = value_base64 === undefined ? encodeJson(value) : Buffer.from(value_base64, 'base64')
    tx.put(keyspaceOf(dure, keyspace), key, bytes, { ttlMs: ttl_ms })
  }
  for (const { keyspace, key } of body.deletes) tx.delete(keyspaceOf(dure, keyspace), key)
  for (const { topic, headers, key, data, idempotency_key } of body.events)
    tx.publish(topicWithKey(dure, topic, key), data, { idempotencyKey: idempotency_key, headers })
  for (const { saga, version, input, id, key } of body.sagas)
    tx.start(remoteSaga(dure, saga, version), input, { id, key })
  for (const { idempotency_key, ...message } of body.signals)
    sendInTransaction(contextOf(dure), tx, { ...message, idempotencyKey: idempotency_key }, call)
  const ids = body.jobs.map(
    async (job) => (await addInTransaction(tx, dure.queue(job.queue), job.data, jobOptionsOf(job))) ?? null,
  )
  return { job_ids: await Promise.all(ids) }
}

/**
 * Refuses a request that writes a key twice. The lists of puts and deletes have no order between them, so it
 * would be undefined which write wins.
 */
function refuseRepeatedWrites({ puts, deletes }: CommitRequest): void {
  const written = new Set<string>()
  for (const { keyspace, key } of [...puts, ...deletes]) {
    if (written.size === written.add(`${keyspace}\0${key}`).size)
      throw new DureError(
        'invalid',
        `the commit writes the key ${JSON.stringify(key)} of ${keyspace} twice: write it once`,
      )
  }
}

export const commitRoutes: readonly Route[] = [
  route({
    operationId: 'commit',
    method: 'POST',
    path: '/v1/commit',
    tag: 'transactions',
    summary: 'Writes keys, adds jobs, publishes events, and starts and signals sagas, all atomically.',
    description:
      'With an `Idempotency-Key` it commits at most once: for 24 hours, a repeated request gets the first response, and a different request with that key gets 400. Each user has its own keys.',
    access: 'write',
    body: commitRequest,
    acceptsIdempotencyKey: true,
    response: commitResult,
    problems: [404, 409, 412],
    async handle({ dure, overview, user, body, call, idempotencyKey }) {
      refuseRepeatedWrites(body)
      const written = new Set(body.allow_duplicates ? [] : body.puts.map(({ keyspace }) => keyspace))
      const stores = { store: dure[internal].context.store, overview: overview.store }
      await Promise.all([...written].map((keyspace) => checkUniqueIndexes(stores, keyspace, call.timeoutMs)))
      const topics = new Set(body.events.map(({ topic }) => topic))
      await Promise.all([...topics].map((topic) => checkPublishable(overview, topic, call)))
      return transactOnce<z.output<typeof commitResult>>(
        { idempotencyKey, scope: ['commit', user], body },
        (key, record) =>
          dure[internal].locks.remote.holding(
            body.holding.map(({ lock, token }) => ({ name: lock, token })),
            (holding) =>
              dure.transact(async (tx) => record(await stage(dure, tx, body, call)), {
                holding,
                idempotencyKey: key,
                ...call,
              }),
            call,
          ),
      )
    },
  }),
]
