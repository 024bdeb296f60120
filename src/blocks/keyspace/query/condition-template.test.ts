import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { parseCondition } from '../../../ports/key-value/search/condition.ts'
import { condition } from './condition-template.ts'

test('any text stays one literal', async () => {
  const piece = fc.constantFrom(...['"', "'", '\\', ' or a != 1', ')', '\n', '\u2028', '\ud800', '\0', '차'])
  await fc.assert(
    fc.property(fc.string({ unit: piece }), fc.string({ unit: piece }), (a, b) => {
      const matches = parseCondition(condition`a=${a} and c = "\"" and b = ${b}`)
      expect(matches({ a, b, c: '"' })).toBe(true)
      expect(matches({ a: `${a}x`, b, c: '"' })).toBe(false)
      expect(matches({ a, b: `${b}x`, c: '"' })).toBe(false)
    }),
    { seed: 1, numRuns: 500 },
  )
})

test('numbers, booleans, null and dates become literals', () => {
  expect(condition`a < ${-1.5} or b = ${true} or c != ${null} or d CONTAINS ${new Date(0)}`).toBe(
    'a < -1.5 or b = true or c != null or d CONTAINS "1970-01-01T00:00:00.000Z"',
  )
})

test.each([
  ['inside double quotes', () => condition`name = "${' or a != '}"`],
  ['inside single quotes', () => condition`name = '${'x'}'`],
  ['after an operator inside quotes', () => condition`name = "a = ${'x'}"`],
  ['in place of a field', () => condition`${'name'} = 1`],
  ['that is undefined', () => condition`name = ${undefined as never}`],
  ['that is an array', () => condition`name = ${['x'] as never}`],
  ['that is NaN', () => condition`price = ${Number.NaN}`],
  ['that is an invalid date', () => condition`at = ${new Date(Number.NaN)}`],
  ['that was already interpolated', () => condition('name = "x"' as never)],
])('a value %s is refused', (_, build) => {
  expect(build).toThrow(expect.objectContaining({ code: 'invalid' }))
})
