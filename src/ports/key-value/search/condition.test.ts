import { expect, test } from 'vitest'
import { conditionLimits, parseCondition } from './condition.ts'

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
])('%s is %s', (text, holds) => expect(parseCondition(text)(value)).toBe(holds))

test.each([
  ['', 'the name of a field'],
  ['price == 3', 'found =='],
  ['name = phone', 'a quoted string'],
  ['name = "phone', 'a quoted string'],
  ['(price = 3', '")"'],
  ['price = 3 4', 'found 4'],
  [`a = "${'\\"'.repeat(8_000)}`, 'a quoted string'],
])('a malformed condition says what was expected (%#)', (text, message) =>
  expect(() => parseCondition(text)).toThrow(message),
)

const { charactersMax, comparisonsMax, depthMax } = conditionLimits

test.each([
  ['characters', charactersMax, (size: number) => `a = "${'x'.repeat(size - 6)}"`],
  ['comparisons', comparisonsMax, (size: number) => Array(size).fill('a = 1').join(' or ')],
  ['parentheses', depthMax, (size: number) => `${'('.repeat(size)}a = 1${')'.repeat(size)}`],
  ['negations', depthMax, (size: number) => `${'not '.repeat(size)}a = 1`],
])('the %s of a condition are limited to %i', (_, sizeMax, textOf) => {
  expect(parseCondition(textOf(sizeMax))({})).toBe(false)
  expect(() => parseCondition(textOf(sizeMax + 1))).toThrow(`at most ${sizeMax}`)
})

test('a date compares as its JSON string, and a bigint as a number', () => {
  const decoded = { at: new Date('2026-03-01T00:00:00Z'), stock: 7n, days: [new Date(0)] }
  const text = 'at > "2026-02" and at < "2026-04" and stock = 7 and days contains "1970-01-01T00:00:00.000Z"'
  expect(parseCondition(text)(decoded)).toBe(true)
})

test.each([
  ['ΠΡΟΣΦΟΡΑ', 'ΠΡΟΣ'],
  ['ΟΔΟΣ 5', 'οδοσ'],
  ['Straße', 'STRASSE'],
  ['GROẞ', 'groß'],
  ['İstanbul', 'İST'],
])('%s contains %s', (name, part) => expect(parseCondition(`name contains "${part}"`)({ name })).toBe(true))
