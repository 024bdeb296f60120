import { expect, test } from 'vitest'
import { utf8 } from '../../foundation/bytes.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { entityOf, entityOfRange, isAlwaysEmpty } from './entities.ts'

test.for([
  ['features\0user-1/a/b', '/', 'features\0user-1/'],
  ['features\0user-1', '/', 'features\0user-1'],
  ['features\0/a', '/', 'features\0/'],
  ['my-features\0user-1', '-', 'my-features\0user-'],
  ['features\0사용자::a::b', '::', 'features\0사용자::'],
  ['raw/a\0b/c', '/', 'raw/'],
] as const)('the key %j with the separator %j belongs to %j', ([key, separator, entity]) => {
  expect(entityOf(utf8(key), separator).toString()).toBe(entity)
})

test.for([
  ['f\0u/', 'f\0u0', 'f\0u/'],
  ['f\0u/a', 'f\0u/c', 'f\0u/'],
  ['f\0u', 'f\0u\0', 'f\0u'],
] as const)('the range from %j to %j lies within %j', ([from, to, entity]) => {
  expect(entityOfRange({ from: utf8(from), to: utf8(to) }, '/')?.toString()).toBe(entity)
})

test.for([
  [prefixRange(utf8('f\0')), '/'],
  [prefixRange(utf8('f\0u')), '/'],
  [prefixRange(utf8('my-')), '-'],
  [{ from: utf8('f\0u/'), to: utf8('f\0v/') }, '/'],
  [{ from: utf8('f\0u/') }, '/'],
  [{ from: utf8('') }, '/'],
] as const)('a range that may span entities has no single partition (%#)', ([range, separator]) => {
  expect(entityOfRange(range, separator)).toBeUndefined()
})

test('the rows of other blocks need no query, unless the range goes beyond them', () => {
  expect(isAlwaysEmpty(prefixRange(utf8('+index\0')))).toBe(true)
  expect(isAlwaysEmpty({ from: utf8('+'), to: utf8('b') })).toBe(false)
})
