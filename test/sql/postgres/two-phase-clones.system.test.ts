import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { Dure } from '../../../src/app/dure.ts'
import { postgres } from '../../../src/entries/databases.ts'
import { ReferenceModel } from '../../../src/ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../../src/ports/key-value/reference/reference-store.ts'
import type { JoinableDatabase } from '../../../src/ports/sql/sql-database.ts'
import { type TestPostgres, testPostgres } from '../../../src/proof/clusters/postgres/test-postgres.ts'
import { nodeTime } from '../../../src/runtime/node/node-time.ts'
import { decisions } from '../../../src/sql/two-phase/decision-rows.ts'
import { finishPending } from '../../../src/sql/two-phase/pending-branches.ts'
import { ask } from '../../support/servers/ask.ts'
import { requirePostgres } from '../../support/servers/postgres-server.ts'

const { clock, timer } = nodeTime

/** Leaves a transaction that is decided and still pending. Only the databases in `committed` have committed it. */
async function interrupt(urls: Readonly<Record<string, string>>, committed: readonly string[]) {
  const store = new ReferenceStore(new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer }))
  const databases = Object.entries(urls).map(([name, url]): [string, JoinableDatabase] => {
    const { branches, close } = postgres(url)
    const finish: typeof branches.finish = async (...given) => {
      if (committed.includes(name)) await branches.finish(...given)
      throw new Error('no response')
    }
    return [name, { branches: { ...branches, finish }, close }]
  })
  const both = new Dure(store).databases(Object.fromEntries(databases))
  await both[Symbol.asyncDispose]()
  await both.transact((all) =>
    Promise.all(Object.values(all).map((sql) => sql.query('insert into noted default values'))),
  )
  await Promise.all(databases.map(([, database]) => database.close()))

  /** Runs a recovery pass on these databases. */
  return async (urls: Readonly<Record<string, string>>) => {
    const databases = new Map(Object.entries(urls).map(([name, url]) => [name, postgres(url)]))
    const errors: string[] = []
    const onError = (_: string, error: unknown) => void errors.push(String(error))
    await finishPending(store, databases, { onError, onUnconfirmed: () => {}, onMalformed: () => {} })
    await Promise.all([...databases.values()].map((database) => database.close()))
    return { errors, isPending: !(await decisions(store)[Symbol.asyncIterator]().next()).done }
  }
}

describe.runIf(requirePostgres())('two-phase commit on cloned databases', { timeout: 60_000 }, () => {
  let servers: TestPostgres
  let [original, clone, replica] = ['', '', '']
  beforeAll(async () => {
    servers = await testPostgres({ replicas: 2 })
    ;[original, clone, replica] = servers.urls as [string, string, string]
    await ask(clone, 'select pg_promote()')
    for (const url of [original, clone]) await ask(url, 'create table noted ()')
  }, 60_000)
  afterAll(() => servers.close())

  const [RESOLVED, PENDING] = [false, true].map((isPending) => ({ errors: [], isPending }))
  /** Uses up transaction ids, so that those of the other server are committed on this one. */
  const advance = (url: string) =>
    ask(url, 'do $$ begin for i in 1..100 loop perform txid_current(); commit; end loop; end $$')

  test('a process that has only a clone leaves the branch of the original alone', async () => {
    await advance(original)
    const recover = await interrupt({ shop: original }, [])
    expect(await recover({ shop: clone })).toEqual(PENDING)
    for (const _ of [1, 2]) await advance(clone)
    expect(await recover({ shop: clone })).toEqual(PENDING)
    expect(await recover({ shop: original })).toEqual(RESOLVED)
    expect(await ask(original, 'select from noted')).toHaveLength(1)
  })

  test('a transaction on both is resolved, whatever their names are', async () => {
    await advance(clone)
    const recover = await interrupt({ a: original, b: clone }, ['a', 'b'])
    expect(await recover({ b: original, a: clone })).toEqual(RESOLVED)
  })

  test('a promoted replica resolves the transactions of its primary', async () => {
    const hosts = [original, replica].map((url) => new URL(url).host)
    const shop = `postgres://app:${new URL(original).password}@${hosts}/postgres?target_session_attrs=primary`
    const recoveries = [await interrupt({ shop }, []), await interrupt({ shop }, ['shop'])]
    await servers.stop('1')
    await servers.promote('3')
    for (const recover of recoveries) expect(await recover({ shop })).toEqual(RESOLVED)
    expect(await ask(replica, 'select from pg_prepared_xacts')).toEqual([])
  })
})
