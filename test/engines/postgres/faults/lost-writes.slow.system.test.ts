// Long because all cases share one failover, which takes most of the time.
// A failover keeps the claim of a handler, and loses writes that the handler has made without confirming its work.
import pg from 'pg'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { notingKeysIn } from '../../../../src/blocks/core/saved-keys.ts'
import { KeptOutcomes } from '../../../../src/blocks/topic/group/kept-outcomes.ts'
import { GroupRows } from '../../../../src/blocks/topic/group/storage/group-rows.ts'
import type { TopicContext } from '../../../../src/blocks/topic/topic-context.ts'
import { postgres } from '../../../../src/engines/postgres/postgres.ts'
import { type Claim, type Dure, type Job, open, type Trouble } from '../../../../src/entries/index.ts'
import { utf8 } from '../../../../src/foundation/bytes.ts'
import { dependingOn, HandlerWrites, recordingIn } from '../../../../src/ports/key-value/handler-writes.ts'
import { stagingOf } from '../../../../src/ports/key-value/sql-transaction.ts'
import { absent } from '../../../../src/ports/key-value/version.ts'
import { testPostgres } from '../../../../src/proof/clusters/postgres/test-postgres.ts'
import { requirePostgres } from '../../../support/servers/postgres-server.ts'
import { waitingWith } from '../../../support/waiting.ts'

const PATIENCE_MS = 120_000
const patient = { timeoutMs: PATIENCE_MS }
const { until } = waitingWith({ timeoutMs: PATIENCE_MS })
const gate = () => Promise.withResolvers<void>()

const CONTINUING = { ifDisconnected: 'continue' } as const
type Continuing = typeof CONTINUING

interface Script {
  readonly dure: Dure
  readonly name: string
  readonly attempts: number
  /** Makes one write, and waits for the failover. Each call counts as a run of the handler. */
  handle(write?: () => Promise<unknown>): Promise<void>
  /** Resolves when the standby is promoted. */
  readonly promoted: Promise<void>
  /** Confirms the work in an SQL transaction on the new primary. */
  confirmInSql(work: Claim): Promise<void>
}

async function runJob(
  { dure, name, attempts }: Script,
  handler: (job: Job<unknown>) => Promise<void>,
  options?: Continuing,
) {
  const queue = dure.queue(name)
  await queue.work(handler, { attempts, backoffMs: 1, ...options })
  await (await queue.add({}, patient)).result({ waitMs: PATIENCE_MS })
}

/** Makes a call whose idempotency key the script's job may repeat. */
const asItsJob = (script: Script, call: (script: Script) => Promise<unknown>) =>
  notingKeysIn({ user: { keyRows: undefined }, owner: `queue ${script.name}` }, () => call(script))

class SoldOut extends Error {}

async function runSaga({ dure, name }: Script, body: Parameters<Dure['saga']>[1], options?: Continuing) {
  const saga = dure.saga(name, body, { undoOn: [SoldOut] })
  await saga.work(options)
  await (await saga.start(undefined, { id: 'one', ...patient })).result({ waitMs: PATIENCE_MS })
}

/** Each resolves when its work has ended. */
const programs: Record<string, (script: Script) => Promise<unknown>> = {
  'a job': (script) => runJob(script, () => script.handle()),
  async 'a job that continues'({ dure, name, attempts, handle }) {
    const queue = dure.queue(name)
    const handler = ({ signal }: Claim) => handle().then(() => signal.throwIfAborted())
    await queue.work(handler, { attempts, ifDisconnected: 'continue' })
    await (await queue.add({}, patient)).result({ waitMs: PATIENCE_MS })
  },
  'a job that fails': (script) => {
    let calls = 0
    return runJob(script, async () => {
      await script.handle()
      if (++calls === 1) throw new Error('refused')
    }).catch((error) => void expect(error.message).toContain('refused'))
  },
  'a job that confirms': (script) =>
    runJob(script, async (job) => {
      await script.handle().then(() => script.promoted)
      await script.dure.transact((tx) => tx.confirm(job, { result: 1 }), patient)
    }),
  'a job that confirms in SQL': (script) =>
    runJob(script, async (job) => {
      await script.handle()
      await script.confirmInSql(job)
    }),
  async 'a job that hands its key over'({ dure, name, attempts, handle }) {
    const queue = dure.queue<number>(name, { key: () => 'a', perKey: { concurrency: 1 } })
    const jobs = await queue.addMany([1, 2], patient)
    await queue.work(({ data }) => (data === 1 ? handle() : undefined), { attempts, concurrency: 4 })
    for (const job of jobs) await job.result({ waitMs: PATIENCE_MS })
  },
  async 'the last job of a batch'({ dure, name, attempts, handle }) {
    const queue = dure.queue<number>(name)
    const jobs = await queue.addMany([1, 2], patient)
    const options = { size: 2, attempts }
    await queue.workMany((batch) => (batch.at(-1)!.data === 2 ? handle() : undefined), options)
    for (const job of jobs) await job.result({ waitMs: PATIENCE_MS })
  },
  'a step': (script) =>
    runSaga(script, (steps) =>
      steps.step('write', () => script.handle(), { attempts: script.attempts, ...patient }),
    ),
  'a step that continues': (script) =>
    runSaga(
      script,
      (steps) => steps.step('write', () => script.handle(), { attempts: script.attempts, ...patient }),
      CONTINUING,
    ),
  'a step that confirms': (script) => {
    const write = async (step: Claim) => {
      await script.handle().then(() => script.promoted)
      await script.dure.transact((tx) => tx.confirm(step), patient)
    }
    return runSaga(script, (steps) => steps.step('write', write, { attempts: script.attempts, ...patient }))
  },
  'a compensation': (script) =>
    runSaga(script, async (steps) => {
      await steps.step('debit', () => {}, { undo: () => script.handle(), ...patient })
      throw new SoldOut('sold out')
    }).catch((error) => void expect(error.message).toContain('sold out')),
  'a scheduled run': ({ dure, name, handle }) =>
    new Promise<void>((onNextRun) => {
      let first: string | undefined
      dure.schedule(name, { everyMs: 1_000 }, ({ id }) => (id === (first ??= id) ? handle() : onNextRun()))
    }),
  async 'an event'({ dure, name, attempts, handle, promoted }) {
    const topic = dure.topic<string>(name, { key: () => 'a' })
    const last = gate()
    const handler = ({ data }: { data: string }) => (data === 'first' ? handle() : last.resolve())
    const failed = Promise.withResolvers<unknown>()
    const onTrouble = ({ kind, error }: Trouble) => kind === 'dead-letter' && failed.resolve(error)
    await topic.subscribe('audit', handler, { attempts, onTrouble })
    await topic.publish('first', patient)
    await promoted
    await topic.publish('last', patient)
    await last.promise
    const [letter] = await Array.fromAsync(topic.deadLetters('audit'))
    if (letter !== undefined) throw await failed.promise
  },
}

const counting = { initial: 0, evolve: (count: number, _: { type: 'counted' }) => count + 1 }

/** Calls that share a commit with those of other handlers, in the async context of the first. */
const sharedWrites: Record<string, (dure: Dure, name: string) => Promise<unknown>> = {
  decide: (dure, name) =>
    dure.eventStore('counts', counting).decide(name, () => [{ type: 'counted' }], patient),
  publish: (dure, name) => dure.topic('shared').publish(name, patient),
  'debounced add': (dure, name) =>
    dure.queue('shared').add(name, { debounce: { key: 'a', delayMs: 60_000 }, ...patient }),
}

/** Calls whose commits are Dure's own. */
const bookkeeping: Record<string, (script: Script, job: Job<unknown>) => Promise<unknown>> = {
  'a report': (_, job) => job.report(50),
  'a lock': ({ dure, name }) => dure.lock(name, () => {}),
  'a cache fill': (script) => cacheOf(script).getOrCompute('EUR', () => 1),
}

const cacheOf = ({ dure, name }: Script) => dure.cache(name, { ttlMs: 600_000, storeTimeoutMs: 60_000 })
const mark = ({ dure, name }: Script) => dure.keyspace('marks').put(name, 1, patient)

/** Writes of the handler that Dure's bookkeeping surrounds. */
const enclosedWrites: Record<string, (script: Script) => Promise<unknown>> = {
  'a lock': (script) => script.dure.lock(script.name, () => mark(script)),
  'a cache fill': (script) => cacheOf(script).getOrCompute('EUR', () => mark(script)),
}

const once = { idempotencyKey: 'k', ...patient }
const followUps = ({ dure, name }: Script) => dure.queue(`${name}-next`)
const idleSaga = ({ dure, name }: Script) => dure.saga(name, async () => {})

/** Calls that change nothing when they are repeated. */
const deduplicated: Record<string, (script: Script) => Promise<unknown>> = {
  add: (script) => followUps(script).add(1, once),
  'unique add': (script) => followUps(script).add(1, { uniqueKey: 'k', ...patient }),
  'tx.add': (script) =>
    script.dure.transact((tx) => tx.add(followUps(script), 1, { idempotencyKey: 'k' }), patient),
  transact: ({ dure, name }) => dure.transact(() => {}, { ...once, idempotencyKey: name }),
  decide: ({ dure, name }) =>
    dure.eventStore('counts', counting).decide(name, () => [{ type: 'counted' }], once),
  publish: ({ dure, name }) => dure.topic(name).publish(1, once),
  start: (script) => idleSaga(script).start(undefined, { id: 'b', ...patient }),
  send: (script) => idleSaga(script).get('a').send('m', 1, once),
}

const deletions: Record<string, (script: Script) => Promise<unknown>> = {
  'keyspace.delete': ({ dure }) => dure.keyspace('marks').delete('absent', patient),
  'cache.delete': (script) => cacheOf(script).delete('absent', patient),
  'tx.delete': ({ dure }) => dure.transact((tx) => tx.delete(dure.keyspace('marks'), 'absent'), patient),
  resume: (script) => followUps(script).resume(patient),
}

/** Their work has a limit of attempts, and fails with the error of the last. */
const LIMITED = Object.keys(programs).filter(
  (name) => !['a job that fails', 'a compensation', 'a scheduled run'].includes(name),
)

/** All handlers with one timing share a client, and so its batches and its leases. */
const TIMINGS = ['during the outage', 'after the loss is known'] as const

const blockCases = Object.keys(programs).flatMap((program) =>
  TIMINGS.flatMap((timing) => [true, false].map((isLost) => ({ program, timing, isLost }))),
)
const titleOf = ({ program, timing, isLost }: (typeof blockCases)[number]) =>
  `${program}, ${timing}, ${isLost}`

/** Decides to store an event's outcome before the failover, and commits afterwards. Returns whether the event is done. */
async function storeKeptOutcome(
  { store }: Dure,
  writes: HandlerWrites | undefined,
  promoted: Promise<void>,
): Promise<boolean> {
  const rows = new GroupRows('unaware', 'audit')
  const event = { partition: 0, offset: 0, id: 'first' }
  const isDone = async () => (await store.get(rows.done(0, event), patient)).exists
  const commit: typeof store.commit = async (transaction) => {
    // The read opens a connection to the new primary.
    await promoted.then(isDone)
    return store.commit(transaction, patient)
  }
  const kept = new KeptOutcomes({ store: { commit } } as TopicContext, rows, () => true)
  kept.keep(0, { event }, { writes })
  await kept.storeSome([{ slot: 0, used: { key: utf8('used'), version: absent }, hasOwnerRow: false }], false)
  return isDone()
}

async function failOverAfterWrites(cleanup: AsyncDisposableStack) {
  const servers = cleanup.use(await testPostgres({ replicas: 1 }))
  const [cutOff, killed, promoted, known] = [gate(), gate(), gate(), gate()]
  const start = async (onLoss?: () => void) => {
    const engine = postgres({ url: servers.urls[0]!, replicas: [servers.urls[1]!] })
    const warn = ({ event }: { event?: string }) => event === 'commits-lost' && onLoss?.()
    const logger = { warn, error() {} }
    return cleanup.use(await open({ engine, logger, livenessTimeoutMs: PATIENCE_MS }))
  }
  const clients = {
    'during the outage': { dure: await start(), ending: killed.promise },
    'after the loss is known': { dure: await start(known.resolve), ending: known.promise },
  }
  const inSql = async <Result>(use: (tx: pg.Client) => Promise<Result>) => {
    await promoted.promise
    await using connections = new AsyncDisposableStack()
    const tx = connections.adopt(new pg.Client(servers.urls[1]!), (client) => client.end())
    await tx.connect()
    await tx.query('begin')
    const result = await use(tx)
    await tx.query('commit')
    return result
  }

  const [started, written] = [new Set<string>(), new Set<string>()]
  const outcomes = new Map<string, Promise<unknown>>()
  const launch = async (
    title: string,
    {
      timing,
      isLost,
      attempts = isLost ? 2 : 1,
    }: Omit<(typeof blockCases)[number], 'program'> & { attempts?: number },
    program: (script: Script) => Promise<unknown>,
  ) => {
    const { dure, ending } = clients[timing]
    const name = `case-${outcomes.size}`
    const marks = dure.keyspace('marks')
    let runs = 0
    const handle: Script['handle'] = async (write = () => marks.put(name, 1, patient)) => {
      runs++
      if (!isLost) await write()
      started.add(name)
      await cutOff.promise
      if (isLost) await write()
      written.add(name)
      await ending
    }
    const confirmInSql = (work: Claim) =>
      inSql((tx) => dure.transact((own) => own.confirm(work, { result: 1 }), { tx, ...patient }))
    const ended = program({ dure, name, attempts, handle, promoted: promoted.promise, confirmInSql })
    const outcomeOf = async (result: unknown) => ({
      runs,
      result,
      isMarked: (await marks.get(name, patient)).exists,
    })
    // The error is the case's result, and fails its test.
    outcomes.set(title, ended.catch(String).then(outcomeOf))
    await Promise.race([until(() => started.has(name), `${title} has started`), ended])
  }
  for (const each of blockCases) await launch(titleOf(each), each, programs[each.program]!)
  const lost = { timing: 'during the outage', isLost: true } as const
  for (const [kind, write] of Object.entries(sharedWrites))
    for (const copy of [1, 2, 3])
      await launch(`${kind} ${copy}`, lost, (script) =>
        runJob(script, () => script.handle(() => write(script.dure, script.name))),
      )
  await launch('no write', lost, (script) => runJob(script, () => script.handle(async () => {})))
  const single = { ...lost, attempts: 1 }
  for (const program of LIMITED)
    for (const timing of TIMINGS)
      await launch(`single ${program}, ${timing}`, { ...single, timing }, programs[program]!)
  for (const [kind, call] of Object.entries(bookkeeping))
    await launch(`only ${kind}`, single, (script) =>
      runJob(script, (job) => script.handle(() => call(script, job))),
    )
  for (const [kind, write] of Object.entries(enclosedWrites))
    await launch(`inside ${kind}`, lost, (script) => runJob(script, () => script.handle(() => write(script))))
  const late = { ...single, timing: 'after the loss is known' } as const
  await launch('long job', late, (script) => {
    const transcode = async (job: Job<unknown>) => {
      await script.handle(() => job.report(10))
      await job.report(20)
      job.signal.throwIfAborted()
    }
    return runJob(script, transcode, CONTINUING)
  })

  const other = await start()
  const unrelated = cutOff.promise.then(() =>
    clients[lost.timing].dure.keyspace('unrelated').put('a', 1, patient),
  )
  for (const [kind, call] of Object.entries({ ...deduplicated, ...deletions }))
    await launch(`repeated ${kind}`, single, async (script) => {
      await idleSaga(script).start(undefined, { id: 'a', ...patient })
      await asItsJob(script, call)
      await runJob(script, () => script.handle(() => unrelated.then(() => call(script))))
    })
  for (const [kind, call] of Object.entries(deduplicated))
    await launch(`duplicate ${kind}`, lost, async (script) => {
      await idleSaga(script).start(undefined, { id: 'a', ...patient })
      const original = cutOff.promise.then(() => asItsJob({ ...script, dure: other }, call))
      await runJob(script, () => script.handle(() => original.then(() => call(script))))
    })

  for (const timing of TIMINGS)
    await launch(`sibling ${timing}`, { ...lost, timing }, async (script) => {
      let charges = 0
      const reserved = gate()
      const charge = () => {
        charges++
        return reserved.promise
      }
      await runSaga(script, (steps) =>
        Promise.all([
          steps.step('reserve', () => script.handle().then(reserved.resolve), patient),
          steps.step('charge', charge, { attempts: 1, ...patient }),
        ]),
      )
      return charges
    })
  await launch('stored step', lost, (script) => {
    const stored = gate()
    return runSaga(
      script,
      async (steps) => {
        const waiting = steps.step('wait', () => script.handle(() => stored.promise), patient)
        await steps
          .step('write', () => cutOff.promise.then(() => mark(script)), patient)
          .then(() => stored.resolve())
        await waiting
      },
      CONTINUING,
    )
  })

  for (const options of [undefined, CONTINUING])
    await launch(`progress ${options?.ifDisconnected}`, lost, async (script) => {
      const pages = script.dure.keyspace(`${script.name}-pages`)
      const starts: unknown[] = []
      await runJob(
        script,
        async (job) => {
          starts.push(job.progress)
          for (let page = Number(job.progress ?? 0); page < 3; page++) {
            const render = () => pages.put(String(page), true, patient)
            await (page === 1 ? script.handle(render).then(() => script.promoted) : render())
            await job.report(page + 1)
          }
        },
        options,
      )
      return { starts, pages: (await Array.fromAsync(pages.list())).map(({ key }) => key) }
    })

  // This client has no lease and no watch, so nothing tells it of the failover.
  const { store } = await start()
  const [keptWrites, lostWrites] = [HandlerWrites.start(store), HandlerWrites.start(store)]
  const { version } = await recordingIn(keptWrites, () => store.put(utf8('kept'), utf8(''), patient))
  await until(async () => (await servers.query('2', `select from dure.entry where version = ${version}`))[0])
  await servers.cutOff(['2'])
  await until(async () => (await servers.query('1', 'select from pg_stat_replication')).length === 0)

  cutOff.resolve()
  await recordingIn(lostWrites, () => store.put(utf8('lost'), utf8(''), patient))
  const eventWrites = HandlerWrites.start(other.store)
  await recordingIn(eventWrites, () => other.store.put(utf8('event'), utf8(''), patient))
  await until(() => written.size === outcomes.size)
  const keptOutcome = storeKeptOutcome(other, eventWrites, promoted.promise)
  await servers.kill('1')
  killed.resolve()
  await servers.promote('2')
  promoted.resolve()
  const writeInSql = (
    writes: HandlerWrites | undefined,
    beforeWrite?: (tx: pg.Client) => Promise<unknown>,
  ) => {
    const fence = {
      comparisons: [dependingOn({ key: utf8('claim'), version: absent }, writes)],
      operations: [],
    }
    return inSql(async (tx) => {
      await beforeWrite?.(tx)
      return stagingOf(store).stage!({ commits: [], fence }, { tx, ...patient })
    }).catch(({ code }) => code)
  }
  const unaware = Promise.all([writeInSql(keptWrites), writeInSql(lostWrites)])
  const writeAfterSnapshot = async (tx: pg.Client) => {
    await store.put(utf8('before'), utf8(''), patient)
    await tx.query('set transaction isolation level repeatable read; select 1')
    await recordingIn(keptWrites, () => store.put(utf8('after'), utf8(''), patient))
  }
  outcomes.set('kept outcome', keptOutcome)
  outcomes.set('unaware client', unaware)
  outcomes.set(
    'old snapshot',
    unaware.then(() => writeInSql(keptWrites, writeAfterSnapshot)),
  )
  return outcomes
}

describe.runIf(requirePostgres())('after a failover that has lost commits', () => {
  const cleanup = new AsyncDisposableStack()
  let outcomes: Map<string, Promise<unknown>>
  beforeAll(async () => {
    outcomes = await failOverAfterWrites(cleanup)
  })
  afterAll(() => cleanup.disposeAsync())

  const DONE_ONCE = { runs: 1, result: undefined }
  const lost = blockCases.filter(({ isLost }) => isLost)
  const kept = blockCases.filter(({ isLost }) => !isLost)

  test.for(lost)('$program runs again if its write was lost, and it ends $timing', async (each) => {
    expect(await outcomes.get(titleOf(each))).toMatchObject({ runs: 2, result: undefined, isMarked: true })
  })

  test.for(kept)('$program runs once if its write has survived, and it ends $timing', async (each) => {
    expect(await outcomes.get(titleOf(each))).toMatchObject({ ...DONE_ONCE, isMarked: true })
  })

  test.for(Object.keys(sharedWrites))('each job runs again whose %s shared a lost commit', async (kind) => {
    for (const copy of [1, 2, 3]) expect(await outcomes.get(`${kind} ${copy}`)).toMatchObject({ runs: 2 })
  })

  test('a job without writes runs once', async () => {
    expect(await outcomes.get('no write')).toMatchObject({ runs: 1 })
  })

  const singles = LIMITED.flatMap((program) => TIMINGS.map((timing) => ({ program, timing })))
  test.for(singles)(
    '$program fails if its only attempt has lost a write, and it ends $timing',
    async ({ program, timing }) => {
      expect(await outcomes.get(`single ${program}, ${timing}`)).toMatchObject({
        runs: 1,
        result: expect.stringContaining('failover'),
      })
    },
  )

  test.for(Object.keys(bookkeeping))('a job that has lost only %s is done', async (kind) => {
    expect(await outcomes.get(`only ${kind}`)).toMatchObject(DONE_ONCE)
  })

  test.for(Object.keys(enclosedWrites))('a job runs again that has lost a write inside %s', async (kind) => {
    expect(await outcomes.get(`inside ${kind}`)).toMatchObject({ runs: 2, isMarked: true })
  })

  test('a job that continues keeps reporting after a lost report', async () => {
    expect(await outcomes.get('long job')).toMatchObject(DONE_ONCE)
  })

  test.for(Object.keys({ ...deduplicated, ...deletions }))(
    'a job whose %s has changed nothing is done, although its client has lost a write',
    async (kind) => {
      expect(await outcomes.get(`repeated ${kind}`)).toMatchObject(DONE_ONCE)
    },
  )

  test.for(Object.keys(deduplicated))(
    'a job runs again whose %s was a duplicate of a lost one',
    async (kind) => {
      expect(await outcomes.get(`duplicate ${kind}`)).toMatchObject({ runs: 2, result: undefined })
    },
  )

  test.for(TIMINGS)(
    'a step keeps its outcome if a parallel step has lost a write, and it ends %s',
    async (timing) => {
      expect(await outcomes.get(`sibling ${timing}`)).toEqual({ runs: 2, result: 1, isMarked: true })
    },
  )

  test('a saga does not build on a step that was stored and lost', async () => {
    expect(await outcomes.get('stored step')).toMatchObject({ result: undefined, isMarked: true })
  })

  test.for([undefined, 'continue'])(
    'a job with ifDisconnected %s resumes from the progress before the lost write',
    async (mode) => {
      expect(await outcomes.get(`progress ${mode}`)).toMatchObject({
        result: { starts: [undefined, 1], pages: ['0', '1', '2'] },
      })
    },
  )

  test('an SQL transaction finds a lost write before its client has noticed the failover', async () => {
    expect(await outcomes.get('unaware client')).toEqual([true, 'lease-lost'])
  })

  test('an event is not stored as done by a commit that was prepared before its write was lost', async () => {
    expect(await outcomes.get('kept outcome')).toBe(false)
  })

  test('a write that is newer than the snapshot of an SQL transaction does not count as lost', async () => {
    expect(await outcomes.get('old snapshot')).toBe(true)
  })
})
