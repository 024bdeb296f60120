import { expect, test } from 'vitest'
import { utf8 } from '../../foundation/bytes.ts'
import { OwnWrites } from './read-session.ts'

const keyOf = (i: number): Uint8Array => utf8(`key-${i}`)

test.for([20, 10_000])('a token of %i writes stays under 200 bytes and forgets none', (count) => {
  const session = new OwnWrites()
  const versions = Array.from({ length: count }, (_, i) => 2 ** 52 + ((i * 7_919) % 10_007))
  for (const [i, version] of versions.entries()) session.wrote(keyOf(i), version)
  expect(session.token).toMatch(/^[\w-]{1,190}$/)
  const passed = new OwnWrites([session.token])
  expect(versions.filter((version, i) => passed.versionOf(keyOf(i)) < version)).toEqual([])
})

test('tokens of several services merge, and do not affect other keys', () => {
  const [left, right] = [new OwnWrites(), new OwnWrites()]
  left.wrote(keyOf(1), 7)
  right.wrote(keyOf(1), 5)
  right.wrote(keyOf(2), 6)
  left.transacted()
  const both = new OwnWrites([left.token, null, right.token])
  expect([1, 2, 3].map((i) => both.versionOf(keyOf(i)))).toEqual([7, 6, 0])
  expect(both.needsLeader).toBe(true)
})

test('a damaged token is refused', () => {
  const session = new OwnWrites()
  session.wrote(keyOf(1), 7)
  const { token } = session
  for (const bad of ['hello', token.slice(0, -16), token.replace('AAAA', 'AABA'), token.repeat(9), 7]) {
    expect(() => new OwnWrites([bad as string])).toThrow('is not a session token')
  }
})
