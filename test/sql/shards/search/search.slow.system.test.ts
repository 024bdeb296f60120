import { inspect } from 'node:util'
import type { Pool } from 'pg'
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest'
import { testSeeds } from '../../../../src/proof/simulation/scenarios/testing/test-seeds.ts'
import { SeededRandom } from '../../../../src/runtime/seeded-random.ts'
import type { MergeOptions } from '../../../../src/sql/shards/shard-options.ts'
import { type Database, dialects, newDure, type Rows, type Shop } from '../../shard-servers.ts'
import { columnsOf, randomSearch, TABLES, VIEWS } from './random-search.ts'

const SEARCHES_PER_SEED = 5
const SUM = { combine: { total: 'sum' } } as const
const GROUPED_VIEWS = {
  per_customer: 'select customer, count(*) as n from orders group by customer having count(*) > 1',
  per_product: 'select n, count(*) as sold from orders group by n',
}
const OUTER = 'from products p left join orders o on o.n = p.id'
const POSTGRES_TYPES = `create extension citext; create type mood as enum ('sad', 'glad');
  create collation caseless (provider = icu, locale = 'und-u-ks-level2', deterministic = false)`

for (const { name, isPostgres, isInstalled, start } of dialects) {
  describe.runIf(isInstalled())(`search on ${name} against one database`, { timeout: 120_000 }, () => {
    const cleanup = new AsyncDisposableStack()
    let whole: Database
    let shop: Shop
    let shards: Record<string, string>
    beforeAll(async () => {
      vi.stubEnv('TZ', 'America/New_York')
      cleanup.defer(() => void vi.unstubAllEnvs())
      const server = await start(cleanup)
      whole = await server.create()
      const [a, b, c] = [await server.create(), await server.create(), await server.create()]
      const all = [whole, a, b, c]
      const columns = Object.entries(columnsOf(isPostgres))
      const random = new SeededRandom(1)
      const nullOr = (value: unknown) => (random.chance(0.15) ? 'null' : `'${value}'`)
      const rowOf = (id: number) =>
        `(${id}, ${nullOr(random.integer(1, 14))}, ${columns.map(([, [, ...values]]) => nullOr(random.pick(values)))})`
      if (isPostgres) for (const each of all) await each.query(POSTGRES_TYPES)
      for (const [table, length] of Object.entries({ products: 5, customers: 12, orders: 20 })) {
        const rows = Array.from({ length }, (_, i) => rowOf(i + 1))
        for (const each of all)
          await each.query(
            `create table ${table} (id int primary key, customer int, ${columns.map(([column, [type]]) => `${column} ${type}`)})`,
          )
        for (const each of table === 'products' ? all : [whole, a])
          await each.query(`insert into ${table} values ${rows}`)
      }
      for (const each of all) {
        for (const [view, query] of Object.entries({ ...VIEWS, ...GROUPED_VIEWS }))
          await each.query(`create view ${view} as ${query}`)
      }
      shards = { a: a.url, b: b.url, c: c.url }
      shop = cleanup.use(server.open(newDure(), shards))
      await shop.rebalance(TABLES)
      // Without statistics, the planner expects large joins and compiles them.
      if (isPostgres) for (const each of all) await each.query('analyze products, customers, orders')
    }, 180_000)
    afterAll(() => cleanup.disposeAsync(), 60_000)

    async function expectSame(text: string, options: MergeOptions = {}): Promise<void> {
      const shown = (rows: Rows) => {
        const lines = rows
          .map((row) => inspect(Object.values(row)))
          // These intervals are equal, and the query plan decides which of them represents their group.
          .map((line) => (options.combine ? line.replaceAll('{ hours: 24 }', '{ days: 1 }') : line))
        return options.orderBy === undefined ? lines.sort() : lines
      }
      expect(shown(await shop.search(text, options)), text).toEqual(shown(await whole.query(text)))
    }

    test.each(testSeeds(process.env.DURE_SEED || '1-30'))(
      'seed %i gives the same rows or a refusal',
      async (seed) => {
        const random = new SeededRandom(seed)
        let merged = 0
        for (let attempt = 0; merged < SEARCHES_PER_SEED; attempt++) {
          expect(attempt, 'nearly every statement is refused').toBeLessThan(100)
          const { text, options } = randomSearch(random, isPostgres)
          try {
            await expectSame(text, options)
            merged++
          } catch (error) {
            if (!(error as Error).message.startsWith("search can't merge this")) throw error
          }
        }
      },
    )

    test.each([
      'count(*) as total from customers c left join orders o on o.customer = c.id where o.id is null',
      'count(*) as total from customers c, orders o, products p where p.id = o.n and c.id = o.customer',
      'count(*) as total from orders a join orders b using (customer)',
      'count(*) total from orders',
      'n, sum(id) total from orders group by n',
      `p.id, count(o.id) total ${OUTER} group by 1`,
      'count(*) as total from customers c where not exists (select 1 from orders where customer = c.id)',
      'count(*) as total from customers where id in (select customer from orders where n = 1)',
      'count(*) as total from customers c join (select customer as who from orders) o on who = c.id',
      'p.id, count(o.id) as total from products p left join orders o on o.n = p.id where p.id > 1 group by 1',
      'count(*) as total from orders a join orders b on (a.customer, a.n) = (b.customer, b.n)',
      'count(*) as total from orders a join orders b on (a.id) = (b.id) and a.n | 1 = 3',
      'count(*) as total from customers c, orders o where c.id = 3 and o.customer = 3',
      'count(*) as total from customers where n = 1 or id = any (select customer from orders)',
      'count(*) as total from customers where id not in (select customer from orders where customer is not null)',
      'count(*) as total from customers c join per_customer v on v.customer = c.id',
      'count(*) as total from some_orders o join some_products p on p.id = o.n',
      `o.n, count(*) as total ${OUTER} where o.amount > 0 group by 1`,
      `abs(p.n) as k, sum(o.amount * p.id) as total ${OUTER} group by 1`,
      `p.id, sum(case when o.n > 1 then 1 else 0 end) as total ${OUTER} group by 1`,
      `p.id, count(c.id) as total ${OUTER} left join customers c on c.id = o.customer group by 1`,
      `k.id, count(o.id) as total ${OUTER} join products k on k.id = p.n group by 1`,
    ])('merges select %s', (text) => expectSame(`select ${text}`, SUM))

    test.each([
      ['products p left join orders o on o.n = p.id where o.n is null', 'its own copy'],
      ['orders p join orders o on o.n = p.n', 'o is not joined by its shard key'],
      ['customers p where exists (select 1 from orders where customer = id)', 'orders is not joined'],
      ['customers p where id not in (select customer from orders)', 'orders is not joined'],
      ['some_products p', 'its own copy'],
      ['first_orders p', 'the view first_orders limits or combines rows'],
      ['products p join per_product v on v.n = p.id', 'the view per_product limits or combines rows'],
      ['some_orders p join orders o on o.n = p.n', 'o is not joined'],
    ])('refuses to count %s', async (from, reason) => {
      await expect(shop.search(`select count(p.id) as total from ${from}`, SUM)).rejects.toThrow(reason)
    })

    test.each([
      ['count(*) + 1 total from orders', 'inside an expression'],
      [`count(*) total ${OUTER}`, 'its own copy'],
      ['n k, count(*) total from orders group by n', 'write "as" before its alias'],
    ])('refuses select %s', async (text, reason) => {
      await expect(shop.search(`select ${text}`, SUM)).rejects.toThrow(reason)
    })

    test.runIf(isPostgres)('the comparison detects a mutant that groups intervals by spelling', async () => {
      const text = 'select distinct span from orders'
      const split = await whole.query('select distinct on (span::text) span from orders')
      using _mutant = vi.spyOn(shop, 'search').mockResolvedValue(split)
      await expect(expectSame(text, { combine: {} })).rejects.toThrow('to deeply equal')
    })

    test.runIf(isPostgres)('merges groups of any type that another column distinguishes', () =>
      expectSame(
        'select c.id, c.mail, count(*) as total from customers c join orders o on o.customer::text = c.id::text group by c.id',
        SUM,
      ),
    )

    test.runIf(isPostgres)('refuses to combine groups that only look equal in JavaScript', async () => {
      const by = (term: string) => `select ${term} as k, count(*) as total from orders group by 1;`
      const nullOnOneShard = "case when current_database() = 'shard2' then 'null'::jsonb end"
      for (const term of ['note', nullOnOneShard, 'to_jsonb(9007199254740992 + id % 2)'])
        await expect(shop.search(by(term), SUM), term).rejects.toThrow('look equal')
      for (const term of ["nullif(note, 'null')", "coalesce(note, 'null')", 'wall'])
        await expectSame(by(term), SUM)
      await expectSame(`${by("nullif(note, 'null')")} -- by note`, SUM)
    })

    test.runIf(isPostgres).for([
      ['jsonb', '9007199254740993', '9007199254740992', '9007199254740993.0'],
      ['jsonb', '{"a":[-9007199254740993]}', '{"a":[-9007199254740992]}', '{"a":[-9007199254740993]}'],
      ['jsonb', '0.33333333333333333333', '0.333333333333333333', '0.333333333333333333330'],
      ['jsonb[]', '{NULL}', '{"null"}', '{NULL}'],
    ] as const)(
      'distinguishes the %s %s from %s on another shard',
      async ([type, value, different, equal]) => {
        const beside = (other: string) =>
          `select (case when current_database() = 'shard2' then '${other}' else '${value}' end)::${type} as k,
          count(*) as total from orders group by 1`
        await expect(shop.search(beside(different), SUM)).rejects.toThrow('look equal')
        await expectSame(beside(equal), SUM)
      },
    )

    test.runIf(isPostgres)('merges rows that a library has renamed or left unparsed', async () => {
      await using db = newDure().databases({ shards, pool: { options: '-c timezone=America/New_York' } })
      await db.rebalance(TABLES)
      const types = { getTypeParser: () => String }
      for (const term of [
        "timestamptz '2030-11-03 05:00Z' + id * interval '7 min'",
        "date '0010-01-01 BC' + id * 400",
      ]) {
        const text = `select id, ${term} as at from orders order by at`
        const rows = await db.search((pool) => pool.query({ text, types }), { orderBy: 'at' })
        expect(rows.map(({ id }) => Number(id))).toEqual(Array.from({ length: 20 }, (_, i) => i + 1))
      }
      const renamed = async (pool: Pool, shard: string) => {
        const text = 'select $1::numeric as unit_price, count(*) as total from orders group by 1'
        const { rows } = await pool.query(text, [shard === 'a' ? '1.5' : '1.50'])
        return rows.map((row) => ({ unitPrice: row.unit_price, total: row.total }))
      }
      expect(await db.search(renamed, SUM)).toMatchObject([{ total: '20' }])
    })

    // With `multipleStatements`, MariaDB runs such a comment as a second statement.
    test.runIf(isPostgres).for(['; -- note', '; /* note */', ';;'])(
      'accepts a query that ends in %s',
      (ending) => expectSame(`select count(*) as total from orders${ending}`, SUM),
    )

    test('refuses groups that shards may spell differently', async () => {
      const by = (term: string) => `select ${term} as k, count(*) as total from orders group by 1`
      for (const term of isPostgres ? ['mail', 'span', 'word collate caseless'] : ['word'])
        await expect(shop.search(by(term), SUM)).rejects.toThrow(/the type|collation/)
      for (const term of isPostgres
        ? ['lower(mail::text) collate "C"', 'word', 'mood', 'seen', 'due']
        : ['seen'])
        await expectSame(by(term), SUM)
    })
  })
}
