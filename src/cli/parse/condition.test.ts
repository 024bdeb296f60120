import { expect, test } from 'vitest'
import { condition } from './condition.ts'

const value = { name: 'Phone "X" and more', price: 90, tags: ['new'], maker: { country: 'KR' } }

test.each([
  ['name contains "phone"', true],
  ['name contains "\\"x\\" and"', true],
  ['tags contains "ne"', false],
  ["maker.country='KR' AND price<100", true],
  ['price < "100"', false],
  ['price = 90 or price = 1 and price = 2', true],
  ['(price = 90 or price = 1) and price = 2', false],
  ['not price >= -1', false],
  ['constructor = null', true],
])('%s is %s', (text, holds) => expect(condition(text)(value)).toBe(holds))

test.each([
  ['', 'the name of a field'],
  ['price == 3', 'found =='],
  ['name = phone', 'a quoted string'],
  ['name = "phone', 'a quoted string'],
  ['(price = 3', '")"'],
  ['price = 3 4', 'found 4'],
  ['('.repeat(1_001), 'at most'],
])('a malformed condition says what was expected (%#)', (text, message) =>
  expect(() => condition(text)).toThrow(message),
)
