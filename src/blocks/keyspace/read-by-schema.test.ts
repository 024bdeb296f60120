import { expect, test } from 'vitest'
import { reasonsOf } from './read-by-schema.ts'

test.for([
  ['Valibot', 'Invalid type: Expected number', ' but received "4111"'],
  ['Valibot', 'Invalid value: Expected <=3', ' but received 4111'],
  ['Valibot', 'Invalid email', ': Received "ada"'],
  ['Valibot', 'Invalid key: Expected "x" but received undefined', ''],
  ['Zod 3', "Invalid enum value. Expected 'a'", ", received 'ada'"],
  ['Zod 4', 'Invalid input: expected number, received string', ''],
  ['Yup', 'u must be a `string` type', ', but the final value was: `{\n  "a": "ada"\n}`.'],
  ['ArkType 2', 'e must be an email address', ' (was "ada")'],
  ['ArkType', 'must be a string (was missing)', ''],
  ['Effect 3', 'Expected number', ', actual "ada"'],
])('a violation that %s reports as "%s" is shown without the value', ([, reason, value]) => {
  expect(reasonsOf([{ path: ['card'], message: `${reason}${value}` }])).toBe(`card: ${reason}`)
})
