import type { Dure } from '../../app/dure.ts'
import { type BlockRuntime, pause } from '../../blocks/core/block-context.ts'
import type { Claim } from '../../blocks/core/claim/claim.ts'
import { holdHandler, holdHeaders } from '../../blocks/reservation/hold-handler.ts'
import { readRuns } from '../../blocks/schedule/schedule-rows.ts'
import type { Tx } from '../../blocks/transaction/tx.ts'
import { DureError } from '../../foundation/errors.ts'
import type { Application, DataKind } from './data-kind.ts'
import { CREATE_TIMEOUT_MS } from './keyspace-kinds.ts'

const WAIT_MS = 10_000
const SHORT_TTL_MS = 1_000
const LONG_TTL_MS = 86_400_000

/**
 * Increments the counter with the key `id` in the keyspace `name`. The test later expects the value 1, which shows that
 * write number `id` took effect exactly once.
 */
async function countEffect(dure: Dure, tx: Tx, name: string, id: number): Promise<void> {
  const effects = dure.keyspace<number>(name)
  tx.put(effects, `${id}`, ((await tx.get(effects, `${id}`)).value ?? 0) + 1)
}

const hasOneEffect: DataKind['has'] = async ({ dure }, name, id) =>
  (await dure.keyspace(name).get(`${id}`)).value === 1

const confirming = (dure: Dure, name: string) => (item: Parameters<Tx['confirm']>[0] & { data: number }) =>
  dure.transact(async (tx) => {
    await countEffect(dure, tx, name, item.data)
    tx.confirm(item)
  })

/**
 * Starts a background task, such as a schedule or an election, waits until its handler calls `done`, and stops it. Such
 * tasks retry indefinitely, so this throws `timeout` after `WAIT_MS`.
 */
async function called(runtime: BlockRuntime, start: (done: () => void) => AsyncDisposable): Promise<void> {
  const done = new AbortController()
  const running = start(() => done.abort())
  await pause(runtime, WAIT_MS, done.signal)
  await running[Symbol.asyncDispose]()
  if (!done.signal.aborted) throw new DureError('timeout', `the handler did not finish within ${WAIT_MS} ms`)
}

const queue: DataKind = {
  name: 'jobs',
  title: 'queue',
  spaces: ['+queue'],
  isEventual: true,
  // Give every other job a key, because jobs with and without a key are stored differently and both must be tested.
  write: ({ dure }, name, id) => dure.queue<number>(name).add(id, id % 2 === 0 ? {} : { key: `${id % 3}` }),
  work: ({ dure }, name) => dure.queue<number>(name).work(confirming(dure, name)),
  has: hasOneEffect,
}

const topic: DataKind = {
  name: 'events',
  title: 'topic with a consumer group',
  spaces: ['+topic', '+group', '+published'],
  isEventual: true,
  write: ({ dure }, name, id) => dure.topic<number>(name).publish(id, { idempotencyKey: `${id}` }),
  work: ({ dure }, name) => dure.topic<number>(name).subscribe('counting', confirming(dure, name)),
  has: hasOneEffect,
}

/** Defines a saga that completes its first step, and then stays suspended waiting for a message that is never sent. */
const sagaOf = (dure: Dure, name: string) =>
  dure.saga<number>(name, async (steps, id) => {
    await steps.step('first', () => id)
    await steps.receive('never sent')
  })

const saga: DataKind = {
  name: 'sagas',
  title: 'saga',
  spaces: ['+saga'],
  isEventual: true,
  write: ({ dure }, name, id) => sagaOf(dure, name).start(id, { id: `${id}` }),
  work: ({ dure }, name) => sagaOf(dure, name).work(),
  async has({ dure }, name, id) {
    const state = await sagaOf(dure, name).get(`${id}`).state()
    return state?.steps.some((step) => step.name === 'first' && step.state === 'done') === true
  },
}

const schedule: DataKind = {
  name: 'schedule',
  title: 'schedule',
  spaces: ['+schedule'],
  write: ({ dure, runtime }, name, id) =>
    called(runtime, (done) =>
      dure.schedule(`${name}-${id}`, { everyMs: 100 }, (run) =>
        dure.transact((tx) => tx.confirm(run)).then(done),
      ),
    ),
  has: async ({ dure }, name, id) => (await readRuns(dure.store, `${name}-${id}`)).length > 0,
}

const storedSchedule: DataKind = {
  name: 'digests',
  title: 'stored schedule',
  write: ({ dure }, name, id) => dure.queue<number>(name).schedules.put(`${id}`, { cron: '0 9 * * *' }, id),
  has: async ({ dure }, name, id) => (await dure.queue<number>(name).schedules.get(`${id}`))?.data === id,
}

const keyControl: DataKind = {
  name: 'tenants',
  title: 'limits and pause of a key',
  async write({ dure }, name, id) {
    await dure
      .queue(name)
      .key(`${id}`)
      .setLimits({ perSecond: id + 1 })
    await sagaOf(dure, name).key(`${id}`).pause()
  },
  async has({ dure }, name, id) {
    const { limits } = await dure.queue(name).key(`${id}`).state()
    return limits.perSecond === id + 1 && (await sagaOf(dure, name).key(`${id}`).state()).isPaused
  },
}

const limiterOf = (dure: Dure, name: string) => dure.limiter(name, { count: 1, perMs: LONG_TTL_MS })

const limiter: DataKind = {
  name: 'limits',
  title: 'rate limiter',
  spaces: ['+limiter'],
  write: ({ dure }, name, id) => limiterOf(dure, name).take(`${id}`),
  has: async ({ dure }, name, id) => (await limiterOf(dure, name).take(`${id}`, { cost: 0 })).remaining === 0,
}

const cacheOf = (dure: Dure, name: string) =>
  dure.cache<number>(name, { ttlMs: LONG_TTL_MS, storeTimeoutMs: 60_000 })

const cache: DataKind = {
  name: 'cached',
  title: 'cache',
  spaces: ['+cache'],
  write: ({ dure }, name, id) =>
    cacheOf(dure, name).set(`${id}`, id, { tags: id % 2 === 0 ? [] : [`tag ${id}`] }),
  async has({ dure }, name, id) {
    const cache = cacheOf(dure, name)
    const { bypasses } = cache.stats()
    const value = await cache.get(`${id}`)
    // `get` also returns undefined in an outage, which says nothing about the stored value.
    if (value === undefined && cache.stats().bypasses > bypasses)
      throw new DureError('unavailable', 'the cache could not read from the store')
    return value === id
  },
}

const blob: DataKind = {
  name: 'blobs',
  title: 'blob',
  write: ({ dure }, name, id) => dure.blobs(name).put(`${id}`, Uint8Array.of(id % 256)),
  async has({ dure }, name, id) {
    const found = await dure.blobs(name).get(`${id}`)
    return (await found?.bytes())?.[0] === id % 256
  },
}

const streamsOf = (dure: Dure, name: string) =>
  dure.eventStore<number[], number>(name, { initial: [], evolve: (ids, id) => [...ids, id] })

const eventStore: DataKind = {
  name: 'streams',
  title: 'event store',
  spaces: ['+stream'],
  write: ({ dure }, name, id) => streamsOf(dure, name).decide(`${id % 8}`, () => [id]),
  async has({ dure }, name, id) {
    const { state } = await streamsOf(dure, name).get(`${id % 8}`)
    return state.filter((found) => found === id).length === 1
  },
}

const viewOf = (dure: Dure, name: string) =>
  dure.projection<number, number>(name, {
    from: dure.topic<number>(name),
    version: 1,
    handle: async ({ data }, view) => view.put(`${data}`, ((await view.get(`${data}`)).value ?? 0) + 1),
  })

const projection: DataKind = {
  name: 'view',
  title: 'projection',
  spaces: ['+projection'],
  isEventual: true,
  write: ({ dure }, name, id) => dure.topic<number>(name).publish(id),
  work: ({ dure }, name) => viewOf(dure, name).run(),
  has: async ({ dure }, name, id) => (await viewOf(dure, name).get(`${id}`)).value === 1,
}

const RESERVATIONS = 'reservations'

/**
 * A fake `fetch` that acts as the participant service of all reservations. It runs the participant's handler in the
 * calling process, so no HTTP request is sent.
 */
export const participantOf =
  (dure: () => Dure): NonNullable<BlockRuntime['fetch']> =>
  async (_url, init) => {
    const headers = init.headers as Record<string, string>
    const answer = holdHandler<number>(dure(), {
      try() {},
      cancel() {},
      confirm: (tx, id) => countEffect(dure(), tx, RESERVATIONS, id),
    })
    const { status, text } = await answer(
      headers[holdHeaders.key],
      headers[holdHeaders.phase],
      Number(init.body),
    )
    // Return a stub, because a real `Response` reads its body from a stream, whose timing would make the simulation
    // nondeterministic.
    return { status, headers: new Headers(), text: async () => text } as Response
  }

const reservation: DataKind = {
  name: RESERVATIONS,
  title: 'reservation',
  isEventual: true,
  write: ({ dure }, _name, id) =>
    dure.reserve(`${id}`, (parts) => parts.try('http://participant.invalid/', id), { timeoutMs: WAIT_MS }),
  has: hasOneEffect,
}

const timeToLive: DataKind = {
  name: 'expiring',
  title: 'time to live',
  isEventual: true,
  write: ({ dure }, name, id) =>
    dure.keyspace(name).put(`${id}`, id, { ttlMs: id % 2 === 0 ? LONG_TTL_MS : SHORT_TTL_MS }),
  has: async ({ dure }, name, id) => (await dure.keyspace(name).get(`${id}`)).exists === (id % 2 === 0),
}

const indexedOf = (dure: Dure, name: string) =>
  dure.keyspace<number>(name, { indexes: { id: { by: (id) => id, unique: true } } })

/**
 * Test data for a secondary index. Half of the writes go through a keyspace handle that does not declare the index.
 * Those writes only mark their rows for reindexing, which tests that the marks also survive the cluster operation.
 */
const secondaryIndex: DataKind = {
  name: 'indexed',
  title: 'secondary index',
  create: ({ dure }, name) => indexedOf(dure, name).index('id').ready({ timeoutMs: CREATE_TIMEOUT_MS }),
  write: ({ dure }, name, id) =>
    (id % 2 === 0 ? indexedOf(dure, name) : dure.keyspace<number>(name, { allowDuplicates: ['id'] })).put(
      `${id}`,
      id,
    ),
  has: async ({ dure }, name, id) => (await indexedOf(dure, name).index('id').get(id)).key === `${id}`,
}

/**
 * Test data that checks the fencing tokens of locks and elections. Each token must exceed all earlier ones, even after
 * a restore from a backup that predates some of them.
 */
function fencingTokens(): DataKind {
  let highest = 0
  const record = ({ dure }: Application, name: string, id: number, claim: Claim) => {
    const isHigher = claim.token > highest
    highest = Math.max(highest, claim.token)
    return dure.transact((tx) => tx.put(dure.keyspace(name), `${id}`, isHigher ? 1 : 0), { holding: claim })
  }
  return {
    name: 'tokens',
    title: 'fencing tokens of locks and elections',
    spaces: ['+lock', '+election', '+session'],
    write(application, name, id) {
      const { dure, runtime } = application
      const run = (claim: Claim) => record(application, name, id, claim)
      if (id % 2 === 0) return dure.lock(name, run, { waitMs: WAIT_MS })
      return called(runtime, (done) => dure.elect(`${name}-${id}`, (lead) => run(lead).then(done)))
    },
    has: hasOneEffect,
  }
}

/**
 * Performs a transaction and a single put, each with an idempotency key, and returns whether the put was deduplicated.
 * Both are tested because their idempotency records are stored differently: in an ordinary row for a transaction, and
 * inside the storage engine for a put.
 */
async function writeOnce({ dure }: Application, name: string, id: number): Promise<boolean> {
  await dure.transact((tx) => countEffect(dure, tx, name, id), { idempotencyKey: `transaction-${id}` })
  const keyspace = dure.keyspace(name)
  const before = await keyspace.get(`put-${id}`)
  await keyspace.put(`put-${id}`, id, { idempotencyKey: `put-${id}` })
  return before.exists && before.version === (await keyspace.get(`put-${id}`)).version
}

const idempotencyKeys: DataKind = {
  name: 'once',
  title: 'idempotency keys',
  spaces: ['+once'],
  write: writeOnce,
  has: async (...write) => (await writeOnce(...write)) && hasOneEffect(...write),
}

/**
 * Creates the test data for each building block (queues, topics, …). Every run needs its own instances, because the
 * fencing-token check keeps state.
 */
export const blockKinds = (): readonly DataKind[] => [
  queue,
  topic,
  saga,
  schedule,
  storedSchedule,
  keyControl,
  limiter,
  cache,
  eventStore,
  projection,
  reservation,
  timeToLive,
  fencingTokens(),
  idempotencyKeys,
  secondaryIndex,
  blob,
]
