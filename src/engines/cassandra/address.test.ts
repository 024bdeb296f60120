import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { parseCassandraAddress } from './address.ts'
import { settingsOf } from './options.ts'

const node = 'cassandra://127.0.0.1:9042'

test('an address and the environment give the options of the engine', () => {
  expect(parseCassandraAddress(node, {})).toEqual({ endpoints: ['127.0.0.1:9042'] })
  const query = `copies=5&buckets=8&write=1&read=3&dataCenter=1&localQuorum=true&ca=${encodeURIComponent(import.meta.filename)}`
  const env = { DURE_CASSANDRA_USERNAME: 'app', DURE_CASSANDRA_PASSWORD: 'secret' }
  expect(parseCassandraAddress(`${node},[::1]:9042/shop?${query}`, env)).toEqual({
    endpoints: ['127.0.0.1:9042', '[::1]:9042'],
    keyspace: 'shop',
    ...{ copies: 5, buckets: 8, write: 1, read: 3, dataCenter: '1', localQuorum: true },
    tls: { ca: readFileSync(import.meta.filename) },
    username: 'app',
    password: 'secret',
  })
  expect(parseCassandraAddress(`${node}?partitionAt=/`, {}).partitionAt).toBe('/')
  expect(parseCassandraAddress(`${node}?tls=true`, {}).tls).toEqual({})
})

test.for([
  ['127.0.0.1:9042', 'write it like cassandra://'],
  ['cassandra://app:secret@127.0.0.1:9042', 'set DURE_CASSANDRA_USERNAME'],
  ['cassandra://127.0.0.1', 'endpoints is'],
  [`${node}?copy=1`, 'has the parameter "copy"'],
  [`${node}?copies=many`, 'copies is "many"'],
  [`${node}?partitionAt=`, 'partitionAt is ""'],
  [`${node}?tls=yes`, 'use true or false'],
  [`${node}?tls=false&servername=db`, 'omit one of them'],
  [`${node}?ca=missing.pem`, 'cannot be read'],
] as const)('%s is refused', ([address, says]) => {
  expect(() => settingsOf(parseCassandraAddress(address, {}))).toThrow(says)
})

test('a password without a user is refused', () => {
  expect(() => parseCassandraAddress(node, { DURE_CASSANDRA_PASSWORD: 'secret' })).toThrow('needs both')
})
