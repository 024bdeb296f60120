import { expect, test } from 'vitest'
import type { Dure } from '../../app/dure.ts'
import { inVirtualTime } from '../../blocks/core/testing/in-virtual-time.ts'
import { recordingLogger } from '../../blocks/core/testing/recording-logger.ts'
import { utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import type { Lease } from '../../ports/key-value/lease.ts'
import { INHERITED_TWO_PHASE_NAMES } from '../../ports/key-value/restore-markers.ts'
import type { JoinableDatabase, SqlBranches, SqlDatabase } from '../../ports/sql/sql-database.ts'
import { decisionKey, decisions, encodeDecision, inheritedNames, STORE_ID_KEY } from './decision-rows.ts'
import { DONE_TTL_MS, finishPending } from './pending-branches.ts'

/** A fake database server that holds the committed and prepared writes of all its connections. */
class Server {
  static #count = 0
  readonly #instance = `server ${Server.#count++}`
  location = this.#instance
  readonly committed: unknown[] = []
  readonly prepared = new Map<string, readonly unknown[]>()
  isDown = false
  givesReceipts = false

  database(): SqlDatabase {
    const branches: SqlBranches = {
      identity: async () => ({ instance: this.#instance, location: this.location }),
      begin: async (id) => {
        const written: unknown[] = []
        return {
          sql: { query: async (_: string, values: readonly unknown[]) => written.push(...values) } as never,
          prepare: async () => void this.prepared.set(id, written),
          rollback: async () => {},
          ...(this.givesReceipts && { receipt: () => id }),
        }
      },
      finish: async (id, decision, check) => {
        if (this.isDown) throw new Error('unreachable')
        // Like MySQL, this server does not record how a branch ended.
        if (!this.prepared.has(id)) check?.onMissing('unconfirmed')
        if (decision === 'commit') this.committed.push(...(this.prepared.get(id) ?? []))
        this.prepared.delete(id)
      },
      prepared: async (beginning) => [...this.prepared.keys()].filter((id) => id.startsWith(beginning)),
    }
    return { kind: 'postgres', branches, transaction: () => Promise.reject(), close: async () => {} }
  }
}

const timeoutError = (outcome: 'failed' | 'unknown') =>
  new DureError('timeout', 'no response', { outcome, retryable: true })

test('a decision whose response was lost still commits, even if recovery has finished it meanwhile', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const [shop, bank] = [new Server(), new Server()]
    const join = ({ dure }: { readonly dure: Dure }) =>
      dure.databases({ shop: shop.database(), bank: bank.database() })
    const pay = (both: ReturnType<typeof join>, id: string) =>
      both.transact(async (sql) => {
        await sql.shop.query('', [id])
        await sql.bank.query('', [id])
      })
    const [first, second] = [start(), start()]
    await pay(join(second), 'first')

    const { store } = first.dure
    const commit = store.commit.bind(store)
    let isLost = false
    store.commit = async (transaction, options) => {
      const written = await commit(transaction, options)
      const isDecision = transaction.operations.some(
        (each) => each.kind === 'put' && Buffer.from(each.value).includes('"commit"'),
      )
      if (!isDecision) return written
      isLost = true
      await sleep(5_000)
      throw timeoutError('unknown')
    }
    await pay(join(first), 'second')
    expect(isLost).toBe(true)
    expect([shop.committed, bank.committed]).toEqual([
      ['first', 'second'],
      ['first', 'second'],
    ])
    await first.dure.close()
    await second.dure.close()
  }))

test('a process that runs no transaction finishes those of a crashed process', () =>
  inVirtualTime(async ({ start, eventually }) => {
    const shop = new Server()
    const { dure } = start()
    await dure.store.put(STORE_ID_KEY, utf8('dure-own'))
    const [decided, undecided] = ['dure-own-worker01000001', 'dure-own-worker01000002']
    const decision = encodeDecision({ state: 'commit', databases: ['shop'], atMs: 0 })
    await dure.store.put(decisionKey(decided), decision)
    for (const id of [decided, undecided]) shop.prepared.set(`${id}/shop`, [id])
    dure.databases({ shop: shop.database() })
    await eventually(async () => shop.prepared.size, 0)
    expect(shop.committed).toEqual([decided])
    await dure.close()
  }))

test('recovery rolls back a branch whose database was unreachable during the abort', () =>
  inVirtualTime(async ({ start, sleep, eventually }) => {
    const [shop, bank] = [new Server(), new Server()]
    const { dure } = start()
    const database = bank.database()
    const begin = async (id: string) => ({
      ...(await database.branches.begin(id)),
      prepare: async () => {
        shop.isDown = true
        throw new Error('the connection has ended')
      },
    })
    const both = dure.databases({
      shop: shop.database(),
      bank: { ...database, branches: { ...database.branches, begin } },
    })
    const remove = dure.store.delete.bind(dure.store)
    dure.store.delete = async (key, options) => {
      if (!shop.isDown) return remove(key, options)
      await sleep(1_000)
      throw timeoutError('failed')
    }
    await expect(both.transact(async ({ shop }) => shop.query('', ['lost']))).rejects.toThrow('has ended')
    expect(shop.prepared.size).toBe(1)
    shop.isDown = false
    await eventually(async () => shop.prepared.size, 0)
    expect(shop.committed).toEqual([])
    await dure.close()
  }))

test('recovery rolls back a branch that is prepared after the abort', () =>
  inVirtualTime(async ({ start, sleep, eventually }) => {
    const [shop, bank] = [new Server(), new Server()]
    const { dure } = start()
    const database = bank.database()
    const begin = async (id: string) => {
      const branch = await database.branches.begin(id)
      const prepare = async () => {
        void sleep(5_000).then(() => branch.prepare())
        throw new Error('no response in time')
      }
      return { ...branch, prepare }
    }
    const both = dure.databases({
      shop: shop.database(),
      bank: { ...database, branches: { ...database.branches, begin } },
    })
    await expect(both.transact(async ({ bank }) => bank.query('', ['late']))).rejects.toThrow('in time')
    await eventually(async () => bank.prepared.size, 1)
    await eventually(async () => bank.prepared.size, 0)
    expect([shop.prepared.size, bank.committed]).toEqual([0, []])
    await dure.close()
  }))

test('a transaction fails without changes if the lease is lost while its callback runs', () =>
  inVirtualTime(async ({ start }) => {
    const [shop, bank] = [new Server(), new Server()]
    const { dure } = start()
    const leases: Lease[] = []
    const grant = dure.store.lease.bind(dure.store)
    dure.store.lease = async (options) => {
      leases.push(await grant(options))
      return leases.at(-1)!
    }
    const both = dure.databases({ shop: shop.database(), bank: bank.database() })
    const lost = both.transact(async ({ shop }) => {
      await shop.query('', ['lost'])
      for (const lease of leases) await lease.release()
    })
    await expect(lost).rejects.toMatchObject({ code: 'unavailable', outcome: 'failed', retryable: true })
    expect([shop.prepared.size, bank.prepared.size, shop.committed]).toEqual([0, 0, []])
    await dure.close()
  }))

test('a coordinator that has been fenced off cannot write a decision', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const [shop, bank] = [new Server(), new Server()]
    const [first, second] = [start(), start()]
    const join = ({ dure }: { readonly dure: Dure }) =>
      dure.databases({ shop: shop.database(), bank: bank.database() })
    const [left, right] = [join(first), join(second)]
    await right.transact(async () => undefined)
    const commit = first.dure.store.commit.bind(first.dure.store)
    first.dure.store.commit = async (transaction, options) => {
      const row = transaction.comparisons?.find(({ key }) => Buffer.from(key).includes('at-work'))
      if (row === undefined) return commit(transaction, options)
      // Delete the coordinator's row, as if its lease had expired while it could not reach the store.
      await second.dure.store.delete(row.key)
      await sleep(6_000)
      expect([shop.prepared.size, bank.prepared.size]).toEqual([0, 0])
      return commit(transaction, options)
    }
    const lost = left.transact(async ({ shop }) => shop.query('', ['lost']))
    await expect(lost).rejects.toMatchObject({ code: 'unavailable', outcome: 'failed' })
    expect([shop.committed, bank.committed]).toEqual([[], []])
    await first.dure.close()
    await second.dure.close()
  }))

test.for(['is suspended together with its clock', 'runs and gets no response'])(
  'a process that %s until its decision row expires gets an unknown outcome',
  (how) =>
    inVirtualTime(async ({ start, sleep, eventually }) => {
      const [shop, bank] = [new Server(), new Server()]
      const { dure } = start()
      const { store } = dure
      const both = dure.databases({ shop: shop.database(), bank: bank.database() })
      const commit = store.commit.bind(store)
      store.commit = async (transaction, options) => {
        const written = await commit(transaction, options)
        const { comparisons = [] } = transaction
        if (!comparisons.some(({ key }) => Buffer.from(key).includes('at-work'))) return written
        store.commit = commit
        await eventually(async () => shop.committed, ['paid'])
        await both[Symbol.asyncDispose]()
        if (how.startsWith('runs')) await sleep(DONE_TTL_MS + 10_000)
        // Simulate that the coordinator's lease and the decision row expire without the coordinator noticing.
        else for (const { key } of comparisons) await store.delete(key)
        throw timeoutError('unknown')
      }
      const paid = both.transact(({ shop }) => shop.query('', ['paid']))
      await expect(paid).rejects.toMatchObject({ outcome: 'unknown' })
      await dure.close()
    }),
)

test('decision rows are deleted as fast as transactions finish', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure } = start()
    const both = dure.databases({ shop: new Server().database(), bank: new Server().database() })
    await Promise.all(Array.from({ length: 300 }, () => both.transact(async () => {})))
    await sleep(1_100)
    expect(await decisions(dure.store)[Symbol.asyncIterator]().next()).toMatchObject({ done: true })
    await dure.close()
  }))

const unconfirmedIn = ({ entries }: ReturnType<typeof recordingLogger>) =>
  entries.filter(({ event }) => event === 'branch-unconfirmed').map(({ database }) => database)

test('a crash does not make recovery doubt the transactions that had finished before it', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const [shop, bank, logger] = [new Server(), new Server(), recordingLogger()]
    const [crashing, survivor] = [start(), start({ logger })]
    const databases = { shop: shop.database(), bank: bank.database() }
    const both = crashing.dure.databases(databases)
    for (let i = 0; i < 20; i++) await both.transact(() => sleep(5))
    await sleep(20)
    crashing.kill()
    survivor.dure.databases(databases)
    await sleep(10_000)
    expect(unconfirmedIn(logger)).toEqual([])
    await survivor.dure.close()
  }))

test('decisions whose branches have receipts are deleted twice a second, and not one by one', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const [shop, bank] = [new Server(), new Server()]
    shop.givesReceipts = bank.givesReceipts = true
    const { dure } = start()
    const both = dure.databases({ shop: shop.database(), bank: bank.database() })
    const countDecisions = async () => (await Array.fromAsync(decisions(dure.store))).length
    for (let i = 0; i < 5; i++) await both.transact(() => sleep(20))
    expect(await countDecisions()).toBe(5)
    await sleep(500)
    expect(await countDecisions()).toBe(0)
    await dure.close()
  }))

test.each([
  ['recovery commits', false, []],
  ['an administrator rolls back', true, ['bank']],
])('only a missing branch is reported, and once, if %s what an outage left', (_, isRemoved, reported) =>
  inVirtualTime(async ({ start, sleep }) => {
    const [shop, bank, logger] = [new Server(), new Server(), recordingLogger()]
    const processes = [start({ logger }), start({ logger }), start({ logger })]
    const [both] = processes.map(({ dure }) =>
      dure.databases({ shop: shop.database(), bank: bank.database() }),
    )
    bank.isDown = true
    await both!.transact(async () => {})
    await sleep(5_000)
    if (isRemoved) bank.prepared.clear()
    bank.isDown = false
    await sleep(10_000)
    expect([unconfirmedIn(logger), bank.prepared.size]).toEqual([reported, 0])
    for (const { dure } of processes) await dure.close()
  }),
)

test('two recoveries that each commit one branch do not doubt the other', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { store } = start().dure
    const [shop, bank, id] = [new Server(), new Server(), 'dure-own-worker01000001']
    await store.put(STORE_ID_KEY, utf8('dure-own'))
    await store.put(
      decisionKey(id),
      encodeDecision({ state: 'commit', databases: ['shop', 'bank'], atMs: 0 }),
    )
    shop.prepared.set(`${id}/shop`, [])
    bank.prepared.set(`${id}/bank`, [])
    const delayed = (server: Server, delayMs: number): JoinableDatabase => {
      const { branches, ...database } = server.database()
      const finish: SqlBranches['finish'] = (...given) => sleep(delayMs).then(() => branches.finish(...given))
      return { ...database, branches: { ...branches, finish } }
    }
    const reported: unknown[] = []
    const report = (...given: unknown[]) => void reported.push(given)
    const recover = (shopMs: number, bankMs: number) =>
      finishPending(
        store,
        new Map(Object.entries({ shop: delayed(shop, shopMs), bank: delayed(bank, bankMs) })),
        {
          onError: report,
          onMalformed: report,
        },
      )
    await Promise.all([recover(10, 20), recover(20, 10)])
    expect(reported).toEqual([])
    expect(await decisions(store)[Symbol.asyncIterator]().next()).toMatchObject({ done: true })
  }))

test('a store that rejects every decision leaves no rows locked', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const [shop, bank] = [new Server(), new Server()]
    const { dure } = start()
    const both = dure.databases({ shop: shop.database(), bank: bank.database() })
    const paid = both.transact(async (sql) => {
      await sql.shop.query('', ['a'])
      dure.store.commit = () => Promise.reject(new DureError('forbidden', 'the role was taken away'))
    })
    await expect(Promise.race([paid, sleep(5_000)])).rejects.toMatchObject({
      outcome: 'failed',
      message: expect.stringContaining('the role was taken away'),
    })
    expect([shop.prepared.size, bank.prepared.size, shop.committed]).toEqual([0, 0, []])
  }))

test('an unreachable database and a malformed decision are reported, and the other database is finished', () =>
  inVirtualTime(async ({ start, eventually }) => {
    const [shop, bank] = [new Server(), new Server()]
    const logger = recordingLogger()
    const { dure } = start({ logger })
    await dure.store.put(decisionKey('dure-0'), utf8('{'))
    const both = dure.databases({ shop: shop.database(), bank: bank.database() })
    shop.isDown = bank.isDown = true
    await both.transact(async (sql) => {
      await sql.shop.query('', ['order'])
      await sql.bank.query('', ['payment'])
    })
    bank.isDown = false
    const states = async () => (await dure.health()).workers.map(({ state, error }) => [state, error])
    await eventually(async () => bank.committed, ['payment'])
    await eventually(states, [['retrying', 'database shop: unreachable']])
    shop.isDown = false
    await eventually(states, [['running', undefined]])
    expect(shop.committed).toEqual(['order'])
    expect(new Set(logger.events())).toEqual(
      new Set(['malformed-row', 'branch-unfinished', 'retrying', 'recovered']),
    )
    await dure.close()
  }))

test('a restored cluster does not finish the transactions of the original until it is asked to', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const shop = new Server()
    const { dure } = start()
    const { store } = dure
    await store.put(utf8(`${INHERITED_TWO_PHASE_NAMES}1`), utf8('dure-old'))
    const [decided, undecided] = ['dure-old-worker01000001', 'dure-old-worker01000002']
    await store.put(decisionKey(decided), encodeDecision({ state: 'commit', databases: ['shop'], atMs: 0 }))
    for (const id of [decided, undecided]) shop.prepared.set(`${id}/shop`, [id])
    await dure.databases({ shop: shop.database() }).transact((sql) => sql.shop.query('', ['own']))
    await sleep(30_000)
    expect([shop.committed, shop.prepared.size]).toEqual([['own'], 2])

    const [inherited] = await inheritedNames(store)
    const databases = new Map([['shop', shop.database() as JoinableDatabase]])
    await finishPending(store, databases, { inherited, onError: () => {}, onMalformed: () => {} })
    expect([shop.committed, shop.prepared.size]).toEqual([['own', decided], 0])
    await dure.close()
  }))

test('recovery finds a branch by its database, not by the name that a process gives it', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const [shop, bank] = [new Server(), new Server()]
    const neighbour = start()
    neighbour.dure.databases({ shop: shop.database(), bank: new Server().database() })
    await sleep(1_000)
    const { dure } = start()
    bank.isDown = true
    await dure
      .databases({ shop: shop.database(), bank: bank.database() })
      .transact((sql) => sql.bank.query('', ['paid']))
    await dure.close()
    await sleep(DONE_TTL_MS + 60_000)
    bank.isDown = false
    start().dure.databases({ shop: bank.database(), ledger: shop.database() })
    await sleep(5_000)
    expect(bank.committed).toEqual(['paid'])
    expect((await decisions(neighbour.store)[Symbol.asyncIterator]().next()).done).toBe(true)
  }))

test('a branch commits although a clone at the same address has answered for it', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const [original, clone] = [new Server(), new Server()]
    clone.location = original.location
    const { dure } = start()
    original.isDown = true
    await dure.databases({ shop: original.database() }).transact((sql) => sql.shop.query('', ['paid']))
    await dure.close()
    const neighbour = start().dure
    neighbour.databases({ shop: clone.database() })
    await sleep(10_000)
    await neighbour.close()
    await sleep(DONE_TTL_MS + 60_000)
    original.isDown = false
    start().dure.databases({ shop: original.database() })
    await sleep(5_000)
    expect(original.committed).toEqual(['paid'])
  }))
