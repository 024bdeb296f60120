import { expect, test, vi } from 'vitest'
import { utf8 } from '../../../foundation/bytes.ts'
import { absent } from '../../../ports/key-value/version.ts'
import type { Reply } from '../routing/open-requests.ts'
import { serveEach } from './serve-each.ts'

test('a request that runs out of time gets its leading keys, and at least one', () => {
  const keys = ['a', 'b', 'c', 'd'].map((key) => utf8(key))
  const missing = { status: 'value', value: undefined, version: absent } as const
  const gets: Reply[] = []
  const reply = vi.fn()
  serveEach(
    { kind: 'get-each', keys, consistency: 'own' },
    { get: (_, done) => gets.push(done), localBytes: () => undefined, isLate: () => true },
    reply,
  )
  for (const at of [3, 1, 0, 2]) gets[at]!(missing)
  expect(reply.mock.calls).toEqual([[{ status: 'each', responses: [missing, missing] }]])
})

test.for([
  ['small local values', () => 1_000, 1_000, [1_000, 1_000]],
  ['large local values', () => 500_000, 500_000, [16, 17]],
  ['large local values after small ones', (at: number) => (at < 100 ? 1 : 500_000), 1, [105, 105]],
  ['small values on other nodes', () => undefined, 1_000, [16, 1_000]],
  ['large values on other nodes', () => undefined, 500_000, [16, 17]],
] as const)('concurrent reads are limited by size: %s', ([, bytesAt, firstBytes, expected]) => {
  const keys = Array.from({ length: 1_000 }, (_, i) => utf8(`${i}`))
  const gets: Reply[] = []
  serveEach(
    { kind: 'get-each', keys, consistency: 'own' },
    {
      get: (_, done) => gets.push(done),
      localBytes: (key) => bytesAt(keys.indexOf(key)),
      isLate: () => false,
    },
    () => {},
  )
  const beforeResponse = gets.length
  gets[0]!({ status: 'value', value: new Uint8Array(firstBytes), version: absent })
  expect([beforeResponse, gets.length]).toEqual(expected)
})
