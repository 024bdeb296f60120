import { expect, test } from 'vitest'
import { utf8 } from '../../../foundation/bytes.ts'
import { sessionId } from '../../../foundation/ids.ts'
import { encodeCommand } from '../../wire/command/codec.ts'
import { decryptRequestIds, UserIdCipher } from './user-id-cipher.ts'
import { UserKeyScope } from './user-key-scope.ts'

const one = new UserIdCipher('the secret of one')
const other = new UserIdCipher('the secret of another')
const places = [1, 2, 55, 1_000_000, 2 ** 40, 2 ** 52 - 1]

test('every node converts the id that a user received back into the log index', () => {
  const elsewhere = new UserIdCipher('the secret of one')
  for (const place of places) {
    expect(Number.isSafeInteger(one.encrypt(place))).toBe(true)
    expect(elsewhere.decrypt(one.encrypt(place))).toBe(place)
  }
  // Ids that were never issued must round-trip too, so that a response shows the same id that the user sent.
  for (const madeUp of [1, 55, 2 ** 52, 2 ** 53 - 1]) expect(one.encrypt(one.decrypt(madeUp))).toBe(madeUp)
})

test('a plain log index, or the id that another user received, maps to no valid id', () => {
  for (const place of places.slice(0, 4)) {
    expect(one.decrypt(place)).toBeGreaterThan(2 ** 40)
    expect(other.decrypt(one.encrypt(place))).toBeGreaterThan(2 ** 40)
  }
})

test('a write of a user still waits for as many nodes as it asked for', () => {
  const command = encodeCommand({
    kind: 'commit',
    logTimeMs: 0,
    session: sessionId(one.encrypt(55)),
    sequence: 1,
    lowWater: 1,
    idempotencyKey: '',
    comparisons: [],
    operations: [{ kind: 'delete', key: utf8('a') }],
  })
  expect(
    decryptRequestIds({ kind: 'command', command, acknowledge: 3 }, one, new UserKeyScope('one')),
  ).toMatchObject({
    session: 55,
    request: { acknowledge: 3 },
  })
})
