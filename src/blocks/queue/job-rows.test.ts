import { expect, test } from 'vitest'
import { utf8 } from '../../foundation/bytes.ts'
import { jobKey, NEVER, positionOf, rowKey } from './job-rows.ts'

test.for([
  { id: 'a', priority: 9, dueAt: 0, order: 0 },
  { id: '', priority: -9, dueAt: NEVER, order: 0xffff },
  { id: '주문'.repeat(20), priority: 0, dueAt: 1_800_000_000_123, order: 0xa0 },
])('the key of a job gives back its position (priority $priority)', (position) => {
  expect(positionOf(jobKey('mail', position))).toEqual(position)
})

test.for([
  'id',
  '19|0000000000000000|id',
  '0a|0000000000000000|id',
  '009|0000000000000000|id',
  '09|000000000000000|id',
  '09|00000000000000000|id',
  '09|00000000000A0000|id',
  '09|000000000000000g|id',
  '09|0000000000000000|id|more',
])('%s is not a position', (name) => {
  const ending = name.replaceAll('|', '\0')
  expect(positionOf(rowKey('mail', 'job', ending))).toBeUndefined()
  expect(positionOf(utf8(ending))).toBeUndefined()
})
