import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { versionFromNumber } from '../../../ports/key-value/version.ts'
import { type IdempotencyRecord, readRecord, writeRecord } from './idempotency-record.ts'

const anyFingerprint = fc.uint8Array({ minLength: 16, maxLength: 16 })
const anyRefusal = fc.record({
  fingerprint: anyFingerprint,
  found: fc.array(fc.nat(2 ** 47).map(versionFromNumber), { maxLength: 127 }),
})

const plain = ({ committed, refusals }: IdempotencyRecord) => ({
  committed: committed && [...committed],
  refusals: refusals.map(({ fingerprint, found }) => ({ fingerprint: [...fingerprint], found })),
})

test('a record comes back from its bytes', async () => {
  await fc.assert(
    fc.property(
      fc.option(anyFingerprint, { nil: undefined }),
      fc.array(anyRefusal, { minLength: 1, maxLength: 5 }),
      (committed, refusals) => {
        const record = { committed, refusals }
        expect(plain(readRecord(writeRecord(record)))).toEqual(plain(record))
      },
    ),
  )
})

test('what release 8c670ad wrote is read', () => {
  const fingerprint = Buffer.alloc(16, 7)
  expect(plain(readRecord(Buffer.concat([fingerprint, Buffer.of(0)])))).toEqual(
    plain({ committed: fingerprint, refusals: [] }),
  )
  const failed = Buffer.concat([fingerprint, Buffer.of(1), Buffer.of(0, 0, 0, 0, 0, 0, 1, 2)])
  expect(plain(readRecord(failed))).toEqual(
    plain({ committed: undefined, refusals: [{ fingerprint, found: [versionFromNumber(258)] }] }),
  )
})

test('of many refusals the last 64 are kept', () => {
  const refusals = Array.from({ length: 70 }, (_, i) => ({ fingerprint: Buffer.alloc(16, i), found: [] }))
  const kept = readRecord(writeRecord({ committed: undefined, refusals })).refusals
  expect(kept.map(({ fingerprint }) => fingerprint[0])).toEqual(Array.from({ length: 64 }, (_, i) => i))
})
