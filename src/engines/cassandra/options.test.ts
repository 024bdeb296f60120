import { expect, test } from 'vitest'
import { settingsOf } from './options.ts'

const endpoints = ['127.0.0.1:9042']

test.for([
  [3, 1, 'one'],
  [3, 2, 'quorum'],
  [3, 3, 'all'],
  [5, 2, 'two'],
  [7, 3, 'three'],
] as const)('of %i copies, %i are the level %s', ([copies, write, level]) => {
  expect(settingsOf({ endpoints, copies, write }).levels).toEqual({ write: level, read: 'quorum' })
})

test.for([
  [{ copies: 5, read: 4 }, 'Cassandra has no consistency level'],
  [{ localQuorum: true, write: 3 }, 'no local consistency level'],
  [{ write: 4 }, 'from 1 to 3'],
  [{ buckets: 0 }, 'buckets is 0'],
  [{ partitionAt: '' }, 'partitionAt is ""'],
  [{ partitionAt: 1 as never }, 'partitionAt is 1'],
  [{ partitionAt: '/', buckets: 256 }, 'omit buckets'],
  [{ keyspace: 'my "shop"' }, 'keyspace is'],
  [{ endpoints: ['127.0.0.1'] }, 'endpoints is'],
  [{ username: 'app' }, 'give both'],
] as const)('%j is refused', ([options, says]) => {
  expect(() => settingsOf({ endpoints, ...options })).toThrow(says)
})
