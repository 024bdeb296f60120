// The one MySQL test of CI. The long suites run every MariaDB test on MySQL, too.
import { expect, test } from 'vitest'
import { mysql } from '../../../src/entries/databases.ts'
import { testedMysql } from '../../support/servers/tested-server.ts'
import { newDure } from '../shard-servers.ts'

test.runIf(testedMysql.isInstalled())(
  'on MySQL, rows move between shards unchanged, and two databases commit together',
  { timeout: 180_000 },
  async () => {
    await using server = await testedMysql.start()
    const query = (text: string) => server.query('1', text)
    for (const name of ['a', 'b']) {
      await query(`create database ${name}`)
      await query(`grant all on ${name}.* to app@'127.0.0.1'`)
      await query(
        `create table ${name}.users (id int primary key, credit decimal(30, 2), token binary(16), doc json)`,
      )
    }
    const shards = { a: new URL('/a', server.urls[0]).href, b: new URL('/b', server.urls[0]).href }
    await using dure = newDure()
    await using shop = dure.databases({ kind: 'mysql', shards })
    await shop.rebalance({ users: 'id' })
    const insert = `insert into users values (?, 12345678901234567890.01, uuid_to_bin(uuid()),
      json_object('price', 1.50, 'tags', json_array('😀', 0.1e0, curdate())))`
    for (let id = 0; id < 10; id++) await shop.on(id).pool.promise().query(insert, [id])
    const columns = "id, credit, token, hex(doc), json_type(doc->'$.tags[2]')"
    const before = await shop.search((pool) => pool.promise().query(`select ${columns} from users`), {
      orderBy: 'id',
    })
    expect(before).toHaveLength(10)
    expect(await query('select id from a.users')).not.toEqual([])
    await shop.rebalance({ users: 'id' }, { without: ['a'] })
    expect(await query(`select ${columns} from b.users order by id`)).toEqual(before)

    for (const name of ['a', 'b']) await query(`create table ${name}.orders (id int primary key)`)
    await using both = dure.databases({ a: mysql(shards.a), b: mysql(shards.b) })
    const add = (id: number) =>
      both.transact(async ({ a, b }) => {
        for (const each of [a, b]) await each.query('insert into orders values (?)', [id])
      })
    await query('insert into b.orders values (0)')
    await add(10)
    await expect(add(0)).rejects.toThrow('Duplicate entry')
    expect(await query('select id from a.orders')).toEqual([{ id: 10 }])
    expect(await query('select id from b.orders order by id')).toEqual([{ id: 0 }, { id: 10 }])
    expect(await query('xa recover')).toEqual([])
  },
)
