import { expect, test, vi } from 'vitest'
import { DureError } from '../../foundation/errors.ts'
import { checkLocation } from './topic-location.ts'

test.for([
  ['unavailable', 1],
  ['forbidden', 0],
] as const)('a write of the marker that fails with %s is logged %i times', async ([code, count]) => {
  const logger = { warn: vi.fn(), error: vi.fn() }
  const store = { put: () => Promise.reject(new DureError(code, 'refused')) }
  const runtime = { logger, clock: { monotonicMs: () => 0 } }
  await checkLocation({ store, log: {}, runtime } as never, 'orders')
  expect(logger.warn).toHaveBeenCalledTimes(count)
})
