import { expect, test } from 'vitest'
import { DureError } from '../../foundation/errors.ts'
import { isUnknownOperation } from './peer-errors.ts'

test.for([
  ['departure', '+departures is no keyspace without a leader: there are none'],
  ['maintenance', '+maintenance is no keyspace without a leader: there are none'],
  ['maintenance', '+maintenance is an ordinary keyspace, which every node stores in full'],
  ['survey', '+survey is no keyspace without a leader: there are none'],
  ['survey', '+survey is an ordinary keyspace, which every node stores in full'],
] as const)('an older node lacks the %s operation if it responds "%s"', ([type, message]) => {
  expect(isUnknownOperation(new DureError('invalid', message), type)).toBe(true)
  expect(isUnknownOperation(new DureError('invalid', 'node 3 is not a member'), type)).toBe(false)
  expect(isUnknownOperation(new Error(message), type)).toBe(false)
})
