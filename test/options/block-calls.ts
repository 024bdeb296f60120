import { DureError, type Steps, type Tx, type View } from '../../src/entries/index.ts'
import type { TestDure } from '../../src/entries/testing.ts'
import { utf8 } from '../../src/foundation/bytes.ts'

/** Makes a call that is valid if `options` is empty. Its type fits every parameter. */
export type Call = (dure: TestDure, options: never) => unknown

export const ignore = (): void => {}
/** Adds the options that a call requires. */
export const and = (required: object, options: object): never => ({ ...required, ...options }) as never

let names = 0
const newName = (): string => `name-${++names}`
const fail = (): never => {
  throw new Error('rejected')
}
const deadLetter = { onError: () => 'dead-letter' as const }
const everyMinute = { everyMs: 60_000 }

async function first<Item>(items: AsyncIterable<Item>): Promise<Item> {
  for await (const item of items) return item
  throw new Error('the list is empty')
}

/** Calls `method` of the object that `open` returns, with the options after `args`. */
export const methodsOf = (
  type: string,
  open: (dure: TestDure) => unknown,
  methods: Readonly<Record<string, readonly unknown[]>>,
  required: Readonly<Record<string, object>> = {},
): Record<string, Call> =>
  Object.fromEntries(
    Object.entries(methods).map(([method, args]) => [
      `${type}.${method} ${args.length}`,
      async (dure, options) => {
        const target = (await open(dure)) as Record<string, (...args: unknown[]) => unknown>
        return target[method]!(...args, and(required[method] ?? {}, options))
      },
    ]),
  )

export const none = (...methods: readonly string[]) =>
  Object.fromEntries(methods.map((method) => [method, []]))

const keyspace = (dure: TestDure) =>
  dure.keyspace<{ size: number }>('rows', { indexes: { size: { by: ({ size }) => size } } })
const queue = (dure: TestDure) => dure.queue('jobs')
const saga = (dure: TestDure) => dure.saga('trip', ignore)

async function projection(dure: TestDure, options = {}) {
  const from = dure.topic(newName())
  const built = dure.projection(newName(), { from, version: 1, handle: ignore, ...options })
  await from.publish(1)
  await built.run()
  await dure.advance(100)
  return built
}

async function blob(dure: TestDure) {
  await dure.blobs('files').put('a', utf8('text'))
  return dure.blobs('files').get('a')
}

async function deadJob(dure: TestDure) {
  const failing = dure.queue(newName())
  await failing.work(fail, deadLetter)
  await failing.add(1)
  await dure.advance(100)
  return first(failing.deadLetters())
}

async function failedTopic(dure: TestDure, options = {}) {
  const topic = dure.topic(newName())
  await topic.subscribe('group', fail, options)
  await topic.publish(1)
  await dure.advance(5_000)
  return topic
}

const inTx =
  (run: (tx: Tx, dure: TestDure, options: never) => unknown): Call =>
  (dure, options) =>
    dure.transact((tx) => run(tx, dure, options))

/** A refused option must leave the run waiting for a fix, although this saga compensates after every error. */
const inSaga =
  (run: (steps: Steps, dure: TestDure, options: never) => unknown): Call =>
  async (dure, options) => {
    const checked = dure.saga(newName(), (steps) => run(steps, dure, options), { onError: () => 'undo' })
    await using _worker = await checked.work()
    const started = await checked.start(undefined, { id: 'a' })
    await dure.advance(100)
    const { state, error } = (await started.state())!
    if (error !== undefined) throw new DureError(state === 'waiting' ? 'invalid' : 'corrupt', error)
  }

const key = utf8('a')
const range = { from: key }

/** The calls of the main entry that need a store, by their name and the position of their options. */
export const blockCalls: Record<string, Call> = {
  ...methodsOf(
    'Dure',
    (dure) => dure,
    {
      ...none('asyncApi', 'erase', 'lease', 'health', 'metrics', 'cursor', 'close'),
      ...Object.fromEntries(
        ['keyspace', 'createKeyspace', 'clearKeyspace', 'deleteKeyspace', 'recoverKeyspace']
          .concat('cache', 'limiter', 'blobs', 'topic', 'eventStore', 'queue', 'service')
          .map((method) => [method, ['a']]),
      ),
      splitKeyspace: ['a', { at: 'm' }],
      transact: [ignore],
      lock: ['a', ignore],
      elect: ['a', ignore],
      saga: ['a', ignore],
      reserve: ['a', ignore],
      schedule: ['a', everyMinute, ignore],
      reconcile: ['a', everyMinute, { source: () => [], target: () => [], mend: ignore }],
    },
    {
      erase: { key: 'a' },
      lease: { ttlMs: 10_000 },
      cache: { ttlMs: 1_000 },
      limiter: { count: 1, perMs: 1_000 },
      eventStore: { initial: 0, evolve: ignore },
    },
  ),
  'Dure.createKeyspace 2': (dure, options) => dure.createKeyspace('a', {}, options),
  'Dure.asyncApi 1': (dure, options) => dure.asyncApi({}, options),
  'Dure.service 1': (dure, options) => dure.service(newName(), options),
  'Dure.schedule 1': (dure, when) => dure.schedule(newName(), and({ cron: '0 3 * * *' }, when), ignore),
  'Dure.reconcile 1': (dure, when) =>
    dure.reconcile(
      'a',
      and({ cron: '0 3 * * *' }, when),
      and({ source: ignore, target: ignore, mend: ignore }, {}),
    ),
  'Dure.projection 1': (dure, options) =>
    dure.projection(newName(), and({ from: dure.topic('orders'), version: 1, handle: ignore }, options)),
  ...methodsOf('TestDure', (dure) => dure, { lock: ['a', ignore], close: [] }),
  ...methodsOf('Lease', (dure) => dure.lease({ ttlMs: 10_000 }), none('release')),
  ...methodsOf(
    'KeyValueStore',
    ({ store }) => store,
    {
      ...none('cursor', 'lease', 'close'),
      get: [key],
      getMany: [[key]],
      put: [key, key],
      delete: [key],
      range: [range],
      watch: [range],
      count: [[{ ...range, to: utf8('b'), filters: [{}] }]],
      commit: [{ operations: [] }],
    },
    { lease: { ttlMs: 10_000 } },
  ),
  ...methodsOf('Keyspace', keyspace, {
    ...none('guarantees', 'list', 'query', 'watch'),
    get: ['a'],
    getMany: [['a']],
    put: ['a', { size: 1 }],
    update: ['a', ignore],
    delete: ['a'],
    dropIndex: ['other'],
    commit: [{ operations: [] }],
  }),
  ...methodsOf('KeyspaceIndex', (dure) => keyspace(dure).index('size'), none('list', 'state', 'ready')),
  'KeyspaceIndex.get 1': (dure, options) =>
    dure
      .keyspace<string>('users', { indexes: { mail: { by: (mail) => mail, unique: true } } })
      .index('mail')
      .get('a', options),
  ...methodsOf(
    'Blobs',
    (dure) => dure.blobs('files'),
    { ...none('list', 'prune', 'collect'), put: ['a', key], get: ['a'], delete: ['a'] },
    { prune: { keepLast: 1 } },
  ),
  ...methodsOf('StoredBlob', blob, none('stream', 'bytes')),
  ...methodsOf(
    'Cache',
    (dure) => dure.cache('prices', { ttlMs: 1_000 }),
    {
      ...none('invalidate', 'clear'),
      getOrCompute: ['a', () => 1],
      get: ['a'],
      set: ['a', 1],
      delete: ['a'],
    },
    { invalidate: { tag: 'a' } },
  ),
  ...methodsOf('Limiter', (dure) => dure.limiter('calls', { count: 9, perMs: 1_000 }), {
    take: ['a'],
    reset: ['a'],
  }),
  ...methodsOf('Closable', (dure) => queue(dure).work(ignore), none('close')),
  ...methodsOf('Candidate', (dure) => dure.elect(newName(), ignore), none('close')),
  ...methodsOf('Schedule', (dure) => dure.schedule(newName(), everyMinute, ignore), none('close', 'remove')),
  ...methodsOf(
    'EventStore',
    (dure) => dure.eventStore('wallets', { initial: 0, evolve: (sum: number) => sum + 1 }),
    { decide: ['a', () => []], get: ['a'], events: ['a'], remove: ['a'], trim: [], subscribe: ['g', ignore] },
    { trim: { olderThanMs: 0 } },
  ),
  ...methodsOf('Projection', projection, { get: ['a'], list: [], upTo: ['end'] }),
  'View.list 0': async (dure, part) => {
    const { promise, resolve } = Promise.withResolvers<unknown>()
    const handle = (_: unknown, view: View<unknown>) => resolve(view.list(part))
    return (await Promise.all([promise, projection(dure, { handle })]))[0]
  },
  ...methodsOf(
    'Queue',
    queue,
    {
      ...none('list', 'pause', 'resume', 'keys', 'count', 'countEnded', 'deadLetters'),
      ...none('replayDeadLetters', 'discardDeadLetters', 'clear', 'purge', 'remove'),
      add: [1],
      addMany: [[1]],
      work: [ignore],
      workMany: [ignore],
    },
    { purge: { key: 'a' }, workMany: { size: 2 } },
  ),
  'Queue.result 1': async (dure, options) => queue(dure).result((await queue(dure).add(1)).id, options),
  ...methodsOf('AddedJob', (dure) => queue(dure).add(1), none('result')),
  ...methodsOf('JobHandle', async (dure) => queue(dure).get((await queue(dure).add(1)).id), {
    ...none('state', 'result', 'watch', 'retry'),
    cancel: ['why'],
  }),
  ...methodsOf('KeyHandle', (dure) => dure.queue('keyed', { perKey: { concurrency: 1 } }).key('a'), {
    ...none('pause', 'resume', 'state'),
    setLimits: [{ concurrency: 2 }],
  }),
  ...methodsOf('DeadLetter', deadJob, none('discard')),
  ...methodsOf('BaseDeadLetter', deadJob, none('replay')),
  ...methodsOf('RemoteJobs', (dure) => queue(dure).remote, {
    claim: [],
    heartbeat: [[]],
    complete: [[]],
    fail: [[]],
  }),
  'RemoteJobs.attach 1': async (dure, options) => {
    const { remote } = queue(dure)
    await queue(dure).add(1)
    const jobs = await remote.claim()
    return remote.attach(jobs[0]!, options)
  },
  ...methodsOf('StoredSchedules', (dure) => queue(dure).schedules, {
    ...Object.fromEntries(['get', 'delete', 'pause', 'resume', 'runNow'].map((method) => [method, ['a']])),
    put: ['a', everyMinute, 1],
    list: [],
  }),
  'StoredSchedules.put 1': (dure, when) =>
    queue(dure).schedules.put('a', and({ cron: '0 3 * * *' }, when), 1),
  'Reserving.try 2': (dure, options) =>
    dure.reserve(newName(), (parts) => parts.try({ service: 'seats', path: '/holds' }, {}, options)),
  ...methodsOf(
    'Saga',
    saga,
    { ...none('list', 'pause', 'resume', 'keys', 'purge', 'retryMany', 'checkReplay', 'work'), start: [1] },
    { purge: { key: 'a' }, retryMany: { state: 'stuck' }, start: { id: 'a' } },
  ),
  ...methodsOf('SagaRun', (dure) => saga(dure).start(undefined, { id: newName() }), {
    ...none('result', 'retry', 'restart', 'state'),
    send: ['go', 1],
    ask: ['go', 1],
    cancel: ['why'],
    stop: ['why'],
    skip: ['step', 1],
  }),
  'Steps.step 2': inSaga((steps, _, options) => steps.step('a', ignore, options)),
  'Steps.receive 1': inSaga((steps, _, options) => steps.receive('a', options)),
  'Steps.messages 2': inSaga((steps, _, options) => first(steps.messages('a', ['go'], options))),
  'Steps.jobs 3': inSaga((steps, dure, options) => steps.jobs('a', queue(dure), [1], options)),
  'Steps.call 3': inSaga((steps, dure, options) => steps.call('a', saga(dure), 1, options)),
  ...methodsOf('Service', (dure) => dure.service('mail'), none('register', 'instances'), {
    register: { url: 'http://mail.invalid' },
  }),
  ...methodsOf(
    'Topic',
    (dure) => dure.topic('orders'),
    { ...none('read', 'trim', 'remove'), publish: [1], subscribe: ['g', ignore], forget: ['g'] },
    { trim: { olderThanMs: 0 } },
  ),
  'Topic.move 1': async (dure, options) => {
    await (await dure.topic('orders').subscribe('moved', ignore)).close()
    return dure.topic('orders').move('moved', and({ to: 'end' }, options))
  },
  ...methodsOf('Choreography', (dure) => dure.choreography([dure.topic('orders')]), { get: ['a'], list: [] }),
  ...Object.fromEntries(
    (['DeadEvent.replay', 'BaseDeadLetter.discard'] as const).map((call) => [
      `${call} 0`,
      (async (dure, options) => {
        const event = await first((await failedTopic(dure, deadLetter)).deadLetters('group'))
        return call === 'DeadEvent.replay' ? event.replay(options) : event.discard(options)
      }) satisfies Call,
    ]),
  ),
  ...methodsOf(
    'FailingEvent',
    async (dure) => first((await failedTopic(dure)).failingEvents('group')),
    none('retry', 'deadLetter'),
  ),
  'Tx.put 3': inTx((tx, dure, options) => tx.put(dure.keyspace('a'), 'a', 1, options)),
  'Tx.list 1': inTx((tx, dure, part) => tx.list(dure.keyspace('a'), part)),
  'Tx.add 2': inTx((tx, dure, options) => tx.add(queue(dure), 1, options)),
  'Tx.publish 2': inTx((tx, dure, options) => tx.publish(dure.topic('orders'), 1, options)),
  'Tx.start 2': inTx((tx, dure, options) => tx.start(saga(dure), 1, and({ id: 'a' }, options))),
  'Tx.confirm 1': async (dure, options) => {
    const confirming = dure.queue(newName())
    const { promise, resolve } = Promise.withResolvers<unknown>()
    await confirming.work((job) => resolve(dure.transact((tx) => tx.confirm(job, options))))
    await confirming.add(1)
    return promise
  },
}
