import * as fc from 'fast-check'
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest'
import { testedMysql } from '../../../support/servers/tested-server.ts'
import { type Database, newDure, type ShardServer, type Shop, startMariadb } from '../../shard-servers.ts'

const SCALARS = [
  ...[
    '1.50',
    '1.5e0',
    '-0.000',
    '12345678901234567890.123456789',
    'cast(7 as decimal)',
    '1e300',
    '-0e0',
    '2e0',
  ],
  ...[
    '1',
    'cast(1 as unsigned)',
    '3000000000',
    '-9223372036854775808',
    '18446744073709551615',
    'null',
    'true',
  ],
  ...["date '2030-01-02'", "'2030-01-02'", "time '-23:59:58.000001'", "timestamp '2030-01-02 03:04:05.6'"],
  ...["''", String.raw`'😀"\\ ''\n\0 ),( json:00::: ]}'`, "x'00ff'", "repeat(x'ff', 99)"],
]
const { value: documents } = fc.letrec<{ value: string }>((tie) => ({
  value: fc.oneof(
    { maxDepth: 4 },
    fc.constantFrom(...SCALARS),
    fc.double({ noNaN: true, noDefaultInfinity: true }).map((value) => value.toExponential()),
    fc.array(tie('value'), { maxLength: 4 }).map((values) => `json_array(${values})`),
    fc
      .array(fc.tuple(fc.constantFrom("''", "'a'", "'10'", "'9'", `'"ä'`), tie('value')), { maxLength: 4 })
      .map((members) => `json_object(${members})`),
  ),
}))

describe.runIf(testedMysql.isInstalled())('values in a move on MySQL', { timeout: 120_000 }, () => {
  const cleanup = new AsyncDisposableStack()
  let server: ShardServer
  let a: Database
  let b: Database
  let shop: Shop
  beforeAll(async () => {
    server = await startMariadb(cleanup, testedMysql)
  }, 180_000)
  afterAll(() => cleanup.disposeAsync(), 60_000)
  beforeEach(async () => {
    a = await server.create()
    b = await server.create()
    shop = cleanup.use(server.open(newDure(), { a: a.url, b: b.url }))
  })

  async function fill(columns: string, rows: readonly string[]): Promise<void> {
    for (const each of [a, b]) await each.query(`create table kept (${columns})`)
    await a.query(`insert into kept values ${rows.map((row) => `(${row})`)}`)
  }
  const move = () => shop.rebalance({ kept: 'id' }, { without: ['a'] })
  async function expectUnchanged(terms: string): Promise<void> {
    const text = `select id, ${terms} from kept order by 1, 2`
    for (const each of [a, b]) await each.query('set sort_buffer_size = 64000000')
    const before = await a.query(text)
    await move()
    expect(await b.query(text)).toEqual(before)
    expect(await a.query(text)).toEqual([])
  }

  test('JSON keeps the digits and the type of every value', async () => {
    const values = [...SCALARS, ...(await fc.sample(documents, { numRuns: 500, seed: 1 }))]
    await fill(
      'id int primary key, doc json',
      values.map((value, id) => `${id}, json_extract(json_array(${value}), '$[0]')`),
    )
    const paths = ['$', '$.a', '$[0]', '$[1]', '$[1].a', '$.a[1]']
    await expectUnchanged(`hex(doc), ${paths.map((path) => `json_type(json_extract(doc, '${path}'))`)}`)
  })

  test.each(['', ', primary key (content, id)'])('large rows move in several batches%s', async (key) => {
    const rowOf = (i: number) =>
      `${i % 2}, ${key ? i : i % 6}, json_array(1.50, repeat('x', ${i === 0 ? 1e6 : 9}))`
    await fill(
      `id int, content int, doc json${key}`,
      Array.from({ length: 20 }, (_, i) => rowOf(i)),
    )
    await expectUnchanged('sha2(concat(content, doc), 256)')
  })

  test('a binary UUID is sharded by a generated column, and is found with optimizer hints', async () => {
    await fill(
      'bytes binary(16) primary key, id char(36) as (bin_to_uuid(bytes, 1)), shapes geometrycollection, key (id)',
      Array(9).fill(
        "uuid_to_bin(uuid(), 1), default, st_geomfromtext('geometrycollection(point(1 2))', 4326)",
      ),
    )
    await expectUnchanged('bytes, hex(shapes)')
    await shop.rebalance({ kept: 'id' })
    const select = 'select /*+ max_execution_time(9000) */ bin_to_uuid(bytes, 1) as id from kept'
    const rows = await shop.search(select)
    expect(rows).toHaveLength(9)
    for (const row of rows) expect(await shop.on(String(row.id), select)).toContainEqual(row)
  })

  test('a search filters by the elements of a JSON array', async () => {
    await fill('id int, tags json', ["1, json_array('tea')", '2, json_array()'])
    await shop.rebalance({ kept: 'id' })
    for (const condition of ["'tea' member of (tags)", "json_search(tags, 'one', 't%') is not null"])
      expect(await shop.search(`select id from kept where ${condition}`)).toEqual([{ id: 1 }])
  })

  test('JSON that cannot be rebuilt exactly stays on its shard', async () => {
    await fill('id int, bits bit(8), doc json', ['1, 5, null'])
    await a.query('update kept set doc = json_array(bits)')
    await expect(move()).rejects.toThrow('a JSON value in kept')
    expect(await shop.on(1, 'select id from kept')).toHaveLength(1)
  })
})
