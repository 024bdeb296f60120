import { expect, test } from 'vitest'
import { utf8 } from '../../../foundation/bytes.ts'
import { blindPutsOf, packBatch } from './packed-batch.ts'

const commitOf = (keys: string) => ({
  json: '{}',
  puts: blindPutsOf({
    operations: keys.split(' ').map((key) => ({ kind: 'put', key: utf8(key), value: utf8('') })),
  }),
})
const KEYED_ADDS = ['+1 +a', '+2 +b', '+3 +c']

test.each([
  ['a repeated key', '+4 +a'],
  ['a commit of another size', '+4'],
  ["an application's key, which may have an index", '+4 users'],
])('%s ends a packed run', (_, next) => {
  expect(JSON.parse(packBatch([...KEYED_ADDS, next].map(commitOf)).json)).toEqual([
    expect.objectContaining({ count: 6, rowsEach: 2 }),
    {},
  ])
})
