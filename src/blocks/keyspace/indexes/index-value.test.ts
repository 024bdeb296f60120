import { expect, test } from 'vitest'
import { encodeIndexPrefix, encodeIndexValue, endOfValue } from './index-value.ts'

const encode = (value: unknown): string => encodeIndexValue(value, 'the value')

const ascending = [
  false,
  true,
  -Number.MAX_VALUE,
  -2,
  -1.5,
  -Number.MIN_VALUE,
  0,
  Number.MIN_VALUE,
  1,
  2,
  10,
  2 ** 53,
  '',
  '\0',
  '\0\0',
  '\0\x01',
  '\x01',
  new Date(-1),
  new Date(0),
  'a',
  'a\0',
  'ab',
  'é',
  '\uffff',
  '😀',
  [],
  [false],
  [1],
  [1, 1],
  [1, 'a'],
  [2],
  ['a'],
  ['a', -1],
  ['a', 1],
  ['a\0'],
  ['b'],
]

test('byte order is value order, whatever key follows the value', () => {
  const encoded = ascending.map(encode)
  for (let i = 1; i < encoded.length; i++) expect(`${encoded[i - 1]}\xff` < encoded[i]!, String(i)).toBe(true)
  for (const value of encoded) expect(endOfValue(`${value}\0\x01key`)).toBe(value.length)
})

test('equal values have one encoding', () => {
  expect(encode(-0)).toBe(encode(0))
  expect(encode(new Date(0))).toBe(encode('1970-01-01T00:00:00.000Z'))
})

test('a compound prefix matches whole elements only', () => {
  const prefix = encodeIndexPrefix(['a'], 'the prefix')
  expect([['a'], ['a', 1], ['ab', 1]].map((value) => encode(value).startsWith(prefix))).toEqual([
    true,
    true,
    false,
  ])
})

test('other values are rejected', () => {
  for (const value of [
    null,
    Number.NaN,
    1n,
    {},
    [[1]],
    [1, undefined],
    new Date(Number.NaN),
    '\ud800',
    Promise.resolve(1),
  ])
    expect(() => encode(value)).toThrow(/the value/)
})
