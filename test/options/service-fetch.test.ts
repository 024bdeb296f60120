import { expect, test } from 'vitest'
import { checkRequestOptions } from '../../src/blocks/service/request-options.ts'
import { testDure } from '../../src/entries/testing.ts'

const { signal } = new AbortController()

test.for([
  [{ timeout: 100 }, 'did you mean "timeoutMs"?'],
  [{ timeout: '100', signal }, 'did you mean "timeoutMs"?'],
  [{ timeoutSeconds: 1 }, 'did you mean "timeoutMs"?'],
  [{ timoutMs: 1 }, 'did you mean "timeoutMs"?'],
  [{ idempotency_key: 'a' }, 'did you mean "idempotencyKey"?'],
  [{ idempotentKey: 'a' }, 'did you mean "idempotencyKey"?'],
  [{ timeoutMs: '100' }, 'pass a number'],
  [{ idempotencyKey: 7 }, 'pass a string'],
] as const)('service.fetch refuses %j', async ([options, advice]) => {
  await using dure = await testDure()
  await expect(dure.service('mail').fetch('/', options as never)).rejects.toThrow(advice)
})

test('service.fetch allows the properties of HTTP clients, and follows their timeout', () => {
  const given = {
    baseURL: '/',
    retry: 2,
    query: {},
    onRequest() {},
    next: {},
    id: 'a',
    duplex: 'half',
    signal,
  }
  expect(checkRequestOptions(given as never)).toBeUndefined()
  expect(checkRequestOptions({ ...given, timeout: 0 } as never)).toBeUndefined()
  expect(checkRequestOptions({ ...given, timeout: 30_000 } as never)).toBe(30_000)
  expect(checkRequestOptions({ ...given, timeout: 30_000, timeoutMs: 9 } as never)).toBe(9)
})
