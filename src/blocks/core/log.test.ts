import { expect, test, vi } from 'vitest'
import { Log } from './log.ts'

const fields = { event: 'dead-letter' } as const

test.for([
  ['a plain logger gets the fields first', {}, [fields, 'it failed']],
  ['winston gets the message first', { transports: [], startTimer() {} }, ['it failed', fields]],
] as const)('%s', ([, members, expected]) => {
  const logger = { ...members, warn: vi.fn(), error: vi.fn() }
  new Log(logger).error(fields, 'it failed')
  expect(logger.error.mock.calls).toEqual([expected])
  expect(logger.error.mock.contexts).toEqual([logger])
})
