// A handler has confirmed its work, and a failover loses that commit while its worker still has the claim.

import pg from 'pg'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { undoAlways } from '../../../../src/blocks/saga/testing/undo-always.ts'
import { postgres } from '../../../../src/engines/postgres/postgres.ts'
import { type Claim, type Dure, open, type Steps } from '../../../../src/entries/index.ts'
import { testPostgres } from '../../../../src/proof/clusters/postgres/test-postgres.ts'
import { requirePostgres } from '../../../support/servers/postgres-server.ts'
import { waitingWith } from '../../../support/waiting.ts'

const PATIENCE_MS = 120_000
const { until } = waitingWith({ timeoutMs: PATIENCE_MS })

interface Script {
  readonly dure: Dure
  readonly name: string
  readonly ifDisconnected: 'abort' | 'continue'
  /** Has its effect and confirms the work, in a commit that the failover loses. */
  credit(work: Claim, result?: number): Promise<void>
  /** Connects to the current primary. */
  connect(): Promise<pg.Client>
  /** Resolves when the standby is cut off, so that the failover loses all further commits. */
  cutOff(): Promise<void>
  /** Lets the failover happen, and resolves after it. */
  failover(): Promise<void>
}

async function runSaga({ dure, name, ifDisconnected }: Script, body: (steps: Steps) => Promise<unknown>) {
  const saga = dure.saga(name, body, undoAlways)
  await saga.work({ ifDisconnected })
  const run = await saga.start(undefined, { id: 'one' })
  return run.result({ waitMs: PATIENCE_MS })
}

function soldOut(): never {
  throw new Error('sold out')
}

/** Each resolves when its work has ended. */
const programs: Record<string, (script: Script) => Promise<unknown>> = {
  async 'a running job'({ dure, name, ifDisconnected, credit, failover }) {
    const queue = dure.queue(name)
    await queue.work((job) => credit(job).then(failover), { ifDisconnected })
    await (await queue.add({})).result({ waitMs: PATIENCE_MS })
  },
  'a scheduled run': ({ dure, name, credit, failover }) =>
    new Promise<void>((onNextRun) => {
      let first: string | undefined
      dure.schedule(name, { everyMs: 1_000 }, (run) =>
        run.id === (first ??= run.id) ? credit(run).then(failover) : onNextRun(),
      )
    }),
  'a running step': (script) =>
    runSaga(script, (steps) => steps.step('credit', (step) => script.credit(step).then(script.failover))),
  'a running compensation': (script) =>
    runSaga(script, async (steps) => {
      await steps.step('debit', () => {}, {
        undo: (step) => script.credit(step).then(script.failover),
      })
      soldOut()
    }).catch((error) => expect(error.message).toContain('sold out')),
  'the step before a running one': (script) =>
    runSaga(script, async (steps) => {
      await steps.step('credit', script.credit)
      await steps.step('notify', script.failover)
    }),
  'the step before one with an undo': (script) =>
    runSaga(script, async (steps) => {
      await steps.step('credit', script.credit)
      await steps.step('notify', script.failover, { undo: () => {} })
    }),
  'the step before a sleep': (script) =>
    runSaga(script, async (steps) => {
      await steps.step('credit', script.credit)
      await steps.sleep('pause', 10)
      await steps.step('notify', script.failover)
    }),
  // The second result of the first step differs, so a debit that has used the first result must not commit.
  async 'the step before a confirmed one'(script) {
    const { dure, name } = script
    let calls = 0
    const amount = await runSaga(script, async (steps) => {
      const amount = await steps.step('credit', (step) => script.credit(step, ++calls).then(() => calls))
      await steps.step('debit', async (step) => {
        await script.failover()
        await dure.transact((tx) => {
          tx.put(dure.keyspace('debits'), name, amount)
          tx.confirm(step)
        })
      })
      return amount
    })
    expect([amount, (await dure.keyspace('debits').get(name)).value]).toEqual([2, 2])
  },
  async 'the step before a snapshot'(script) {
    let calls = 0
    const debited: number[] = []
    await runSaga(script, async (steps) => {
      const amount = await steps.step('credit', (step) => script.credit(step, ++calls).then(() => calls))
      await steps.step('debit', async (step) => {
        await steps.step('mail', () => {})
        await script.failover()
        await using cleanup = new AsyncDisposableStack()
        const tx = cleanup.adopt(await script.connect(), (client) => client.end())
        await tx.query('begin isolation level repeatable read')
        await script.dure.transact((own) => own.confirm(step), { tx })
        await tx.query('commit')
        debited.push(amount)
      })
    })
    expect(debited).toEqual([2])
  },
  async 'a nested step after a snapshot'(script) {
    await runSaga(script, (steps) =>
      steps.step('debit', async (step) => {
        await steps.step('credit', (inner) => script.credit(inner))
        await script.failover()
        await using cleanup = new AsyncDisposableStack()
        const tx = cleanup.adopt(await script.connect(), (client) => client.end())
        await tx.query('begin isolation level repeatable read')
        await script.dure.transact((own) => own.confirm(step), { tx })
        await tx.query('commit')
      }),
    )
  },
  // The failure is lost and does not recur, so a refund that commits would leave a finished run without its debit.
  async 'a step that had failed'(script) {
    const { dure, name } = script
    const undo = async (step: Claim) => {
      await script.failover()
      await dure.transact((tx) => {
        tx.put(dure.keyspace('refunds'), name, true)
        tx.confirm(step)
      })
    }
    let calls = 0
    await runSaga(script, async (steps) => {
      await steps.step('debit', () => {}, { undo })
      await steps.step('check', () => (++calls > 1 ? undefined : script.cutOff().then(soldOut)), {
        onError: () => 'fail',
      })
      await steps.step('credit', script.credit)
    })
    expect((await dure.keyspace('refunds').get(name)).exists).toBe(false)
  },
  'the last step of an ending saga': (script) =>
    runSaga(script, async (steps) => {
      await steps.step('credit', script.credit)
      delayNextCommit(script.dure, script.failover)
    }),
  // The result of `reserve` is sent before the credit, so it cannot compare it, and is stored after the failover.
  async 'a step in parallel'(script) {
    const [sent, credited] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
    const credit = async (step: Claim) => {
      await sent.promise
      await script.credit(step)
      // The worker reads the confirmation back when this handler has returned.
      afterNextRead(script.dure, credited.resolve)
    }
    const reserve = async () => {
      await script.cutOff()
      delayNextCommit(script.dure, () => {
        sent.resolve()
        return credited.promise.then(script.failover)
      })
    }
    await runSaga(script, (steps) =>
      Promise.all([steps.step('credit', credit), steps.step('reserve', reserve)]),
    )
  },
}

function afterNextRead({ store }: Dure, onRead: () => void) {
  const get = store.get.bind(store)
  store.get = (key, options) => {
    store.get = get
    return get(key, options).finally(onRead)
  }
}

function delayNextCommit({ store }: Dure, wait: () => Promise<void>) {
  const commit = store.commit.bind(store)
  store.commit = async (transaction, options) => {
    store.commit = commit
    await wait()
    return commit(transaction, options)
  }
}

const VARIANTS = [
  { ifDisconnected: 'abort', effect: 'store' },
  { ifDisconnected: 'continue', effect: 'store' },
  { ifDisconnected: 'continue', effect: 'sql' },
] as const
const cases = Object.keys(programs)
  .flatMap((program) => VARIANTS.map((variant) => ({ program, ...variant })))
  // Dure cannot tell that loss from a rollback, and records the run as failed.
  .filter(({ program, effect }) => program !== 'a scheduled run' || effect !== 'sql')
  .map((each, i) => ({ ...each, name: `case-${i}` }))

/** Returns how often the effect of each case is stored when its work has ended, by the name of the case. */
async function failOverAfterConfirmations(cleanup: AsyncDisposableStack) {
  const servers = cleanup.use(await testPostgres({ replicas: 1 }))
  const [isolated, promoted] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  let primary = servers.urls[0]!
  const start = async () => {
    const engine = postgres({ url: servers.urls[0]!, replicas: [servers.urls[1]!] })
    return cleanup.use(await open({ engine }))
  }
  const connect = async () => {
    const client = new pg.Client(primary)
    await client.connect()
    return client
  }
  const effects = {
    store: {
      apply: (dure: Dure, name: string, work: Claim, result?: number) =>
        dure.transact(async (tx) => {
          const credits = dure.keyspace<number>('credits')
          tx.put(credits, name, ((await tx.get(credits, name)).value ?? 0) + 1)
          tx.confirm(work, result === undefined ? {} : { result })
        }),
      count: async (name: string) =>
        (await web.keyspace('credits').get(name, { timeoutMs: PATIENCE_MS })).value ?? 0,
    },
    sql: {
      async apply(dure: Dure, name: string, work: Claim, result?: number) {
        const tx = await connect()
        await tx.query('begin')
        await tx.query('insert into credits values ($1)', [name])
        await dure.transact((own) => own.confirm(work, result === undefined ? {} : { result }), { tx })
        await tx.query('commit')
        await tx.end()
      },
      async count(name: string) {
        const client = await connect()
        const { rowCount } = await client.query('select from credits where name = $1', [name])
        await client.end()
        return rowCount
      },
    },
  }
  const web = await start()
  await servers.query('1', 'create table credits (name text)')
  const [started, waiting] = [new Set<string>(), new Set<string>()]
  const counts = new Map<string, Promise<unknown>>()
  for (const { program, ifDisconnected, effect, name } of cases) {
    const dure = await start()
    const cutOff = () => {
      started.add(name)
      return isolated.promise
    }
    const credit = (work: Claim, result?: number) =>
      cutOff().then(() => effects[effect].apply(dure, name, work, result))
    const failover = () => {
      waiting.add(name)
      return promoted.promise
    }
    const ended = programs[program]!({ dure, name, ifDisconnected, credit, connect, cutOff, failover })
    // The error is the case's result, and fails its test.
    counts.set(name, ended.then(() => effects[effect].count(name)).catch(String))
    // On a busy machine, calls time out if all the workers connect at once.
    await Promise.race([until(() => started.has(name)), ended])
  }
  const { version } = await web.keyspace('marks').put('kept', 1)
  await until(async () => (await servers.query('2', `select from dure.entry where version = ${version}`))[0])
  await servers.cutOff(['2'])
  await until(async () => (await servers.query('1', 'select from pg_stat_replication')).length === 0)

  isolated.resolve()
  await until(() => waiting.size === cases.length)
  await servers.kill('1')
  primary = servers.urls[1]!
  await servers.promote('2')
  promoted.resolve()
  return counts
}

describe.runIf(requirePostgres())('after a failover that has lost its confirmation', () => {
  const cleanup = new AsyncDisposableStack()
  let counts: Map<string, Promise<unknown>>
  beforeAll(async () => {
    counts = await failOverAfterConfirmations(cleanup)
  })
  afterAll(() => cleanup.disposeAsync())

  test.for(cases)('$program has its effect once ($ifDisconnected, $effect)', async ({ name }) => {
    expect(await counts.get(name)).toBe(1)
  })
})
