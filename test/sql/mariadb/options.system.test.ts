import { expect, test } from 'vitest'
import { Dure } from '../../../src/app/dure.ts'
import { mariadb, mysql, postgres } from '../../../src/entries/databases.ts'
import { ReferenceModel } from '../../../src/ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../../src/ports/key-value/reference/reference-store.ts'
import { nodeTime } from '../../../src/runtime/node/node-time.ts'

const { clock, timer } = nodeTime
const dure = new Dure(new ReferenceStore(new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer })))
const address = 'mariadb://app@127.0.0.1/bank'

test('PostgreSQL and MariaDB databases can be combined, and invalid MariaDB options are refused', async () => {
  const both = dure.databases({ shop: postgres('postgres://app@127.0.0.1/shop'), bank: mariadb(address) })
  await both[Symbol.asyncDispose]()
  expect(() => mariadb('postgres://app@127.0.0.1/shop')).toThrow('not a MariaDB URL')
  expect(() => mysql('postgres://app@127.0.0.1/shop')).toThrow(/not a MySQL URL.*mysql:/)
  const pool = { flags: ['-SESSION_TRACK'] }
  expect(() => dure.databases({ kind: 'mariadb', primary: address, pool })).toThrow('remove that flag')
  expect(() => mariadb({} as never)).toThrow('a mysql2 pool')
  expect(() => dure.databases({ kind: 'mariadb', primary: 'postgres://db1/shop' })).toThrow(
    'primary is not a MariaDB URL',
  )
  expect(() => dure.databases({ kind: 'mariadb', primary: address, replicas: [address] })).toThrow(
    'given twice',
  )
})

test('a projection into a MariaDB is refused when it is opened', () => {
  const options = { from: dure.topic('orders'), version: 1, create: () => {}, handle: () => {} }
  expect(() => dure.projection('open-orders', { ...options, into: mariadb(address) as never })).toThrow(
    'postgres(…)',
  )
})
