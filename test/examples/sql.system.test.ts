import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { type Dialect, PostgresDialect } from 'kysely'
import { describe, expect, test } from 'vitest'
import { Catalogue } from '../../examples/sql/catalogue.ts'
import { table, widthOf } from '../../examples/sql/layout.ts'
import { type Language, Narrator } from '../../examples/sql/narrator.ts'
import type { Shards } from '../../examples/sql/servers.ts'
import { shop, tables } from '../../examples/sql/shop.ts'
import { en } from '../../examples/sql/text-en.ts'
import { ko } from '../../examples/sql/text-ko.ts'
import { testDure } from '../../src/entries/testing.ts'
import { newPGlite } from '../support/servers/pglite.ts'

const main = join(import.meta.dirname, '../../examples/sql/main.ts')
const teapot = { category: 'ceramics', name: 'teapot', price: 38 }

test('an order that is sent twice is stored once', { timeout: 120_000 }, async () => {
  await using dure = await testDure({ sql: newPGlite })
  for (const text of tables) await dure.sql.query(text)
  const dialect = new PostgresDialect({ pool: dure.sql })
  const app = shop(() => ({ writes: dialect, reads: dialect }))
  for (const id of ['o-1', 'o-1', 'o-2'])
    expect((await app.request(`/orders/ann/${id}/tea`, { method: 'POST' })).status).toBe(201)
  expect(await (await app.request('/orders/ann')).json()).toHaveLength(2)
})

function oneShard(dialect: Dialect): Shards {
  const used: Partial<Shards> = {
    on: () => dialect,
    each: async (run) => void (await run(dialect, 'x')),
    scatter: (run) => run(dialect),
    rebalance: async () => {},
  }
  return used as Shards
}

test('a product has exactly one event, even if the relay fails halfway', { timeout: 120_000 }, async () => {
  await using dure = await testDure({ sql: newPGlite })
  const catalogue = await Catalogue.create(dure, oneShard(new PostgresDialect({ pool: dure.sql })))
  const published = async () =>
    (await Array.fromAsync(catalogue.events.read({ follow: false }))).map(({ data }) => data.name)
  await catalogue.add(teapot)
  await expect(catalogue.add(teapot)).rejects.toThrow('duplicate key')

  // This reference makes the relay fail after it has published the event.
  await dure.sql.query(
    'create table pin (category text, id text, foreign key (category, id) references outbox)',
  )
  await dure.sql.query('insert into pin select category, id from outbox')
  await expect(catalogue.relay()).rejects.toThrow('foreign key')
  expect(await published()).toEqual(['teapot'])

  await dure.sql.query('drop table pin')
  await catalogue.relay()
  expect(await published()).toEqual(['teapot'])
  expect(await catalogue.outbox()).toEqual([])
  expect(await catalogue.search('tea', 5)).toEqual([teapot])
  expect(await catalogue.search('%', 5)).toEqual([])
})

test.for([
  [['--language', 'fr'], 64, 'Unknown language "fr".'],
  [['--fast'], 64, "Unknown option '--fast'."],
  [['--mariadb', 'ko'], 2, '--mariadb takes no URLs.'],
] as const)('the arguments %j are refused in one line', ([args, exitCode, reason]) => {
  const { status, stdout, stderr } = spawnSync(process.execPath, [main, ...args], { encoding: 'utf8' })
  expect({ status, stdout }).toEqual({ status: exitCode, stdout: '' })
  expect(stderr.trimEnd().split('\n')).toEqual([expect.stringContaining(reason)])
})

test('table columns align when a Hangul syllable takes two columns', () => {
  expect(table(['샤드', '상품 수'], [['x', 4]])).toEqual([
    '샤드   상품 수',
    '----   -------',
    'x            4',
  ])
})

/** Narrates all parts, with measurements that either show their effects or contradict them. */
function narrate(language: Language, { showsEffects }: { readonly showsEffects: boolean }): string {
  const lines: string[] = []
  const narrator = new Narrator(language, (line) => lines.push(line))
  const either = <Value>(expected: Value, unexpected: Value): Value => (showsEffects ? expected : unexpected)
  const byShard = <Row>(shards: Record<string, Row[]>) => new Map(Object.entries(shards))
  const before = byShard({ a: ['ann', 'ben'], b: ['cho'], c: [] })
  const after = byShard(
    either({ a: ['ann'], b: ['cho'], c: ['ben'] }, { a: [], b: ['ann', 'cho'], c: ['ben'] }),
  )
  const placement = byShard({ x: [teapot], y: either([], [{ ...teapot, name: 'teacup' }]) })

  narrator.introduce('postgres')
  narrator.begin('lag', 300)
  narrator.lag({ missing: either(200, 0), replicas: 2 })
  narrator.paused(0)
  narrator.begin('sessions', 300)
  narrator.sessions({ missing: either(0, 1), replicas: 2, replicaReads: 290 })
  narrator.begin('partition')
  narrator.partition({ status: 200, orders: either(0, 1) }, { status: 503 })
  narrator.healed()
  narrator.begin('failover', 300)
  narrator.failover({ missing: 0, retries: 3, lost: either(0, 1), duplicates: 0 })
  narrator.status('SERVER  ROLE\n')
  narrator.begin('shards', 300)
  narrator.shards({ missing: either(0, 1), before, newest: ['ann', 'ben'] })
  narrator.begin('rebalance', 300)
  narrator.rebalance({ missing: 0, before, after, sales: [{ product: 'tea', count: '600', sum: '2400' }] })
  narrator.begin('categories', 12)
  narrator.categories(placement)
  narrator.begin('event', teapot)
  narrator.event({ outbox: 1, received: 0 }, { outbox: either(0, 1), received: 1 }, [
    { type: 'product-added', ...teapot },
  ])
  narrator.begin('search', { category: 'ceramics', word: 'tea', limit: 5 })
  narrator.search(
    { products: [teapot], asked: either(['x'], ['x', 'y']) },
    { products: [teapot], asked: ['x', 'y'] },
    placement,
  )
  narrator.end()
  return lines.join('\n')
}

describe.for([
  ['en', en],
  ['ko', ko],
] as const)('the narration in %s', ([language, text]) => {
  const explainedParts = (output: string): string[] =>
    Object.entries(text.parts)
      .filter(([, { why }]) => output.replaceAll(/\s+/g, ' ').includes(why))
      .map(([part]) => part)

  test('explains every effect that was measured, in lines of at most 100 columns', () => {
    const output = narrate(language, { showsEffects: true })
    expect(explainedParts(output)).toEqual(Object.keys(text.parts))
    expect(output.split('\n').filter((line) => widthOf(line) > 100)).toEqual([])
    expect(output).not.toMatch(/undefined|NaN|\[object/)
  })

  test.for([0, 3])('explains a failover with %i repeated requests by what happened to them', (retries) => {
    const lines: string[] = []
    const narrator = new Narrator(language, (line) => lines.push(line))
    narrator.failover({ missing: 0, retries, lost: 0, duplicates: 0 })
    const output = lines.join(' ').replaceAll(/\s+/g, ' ')
    expect([0, 3].filter((count) => output.includes(text.parts.failover.whyRetries(count)))).toEqual([
      retries,
    ])
  })

  test('claims no effect that was not measured', () => {
    expect(explainedParts(narrate(language, { showsEffects: false }))).toEqual([])
  })
})
