import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { compactJson } from './compact-json.ts'

test('it is what JSON.stringify writes without indentation', async () => {
  await fc.assert(
    fc.property(fc.jsonValue(), fc.constantFrom(1, 4, '\t'), (value, indent) => {
      expect(compactJson(JSON.stringify(value, null, indent))).toBe(JSON.stringify(value))
    }),
  )
})

test('numbers, names, their order and blanks in strings stay', () => {
  const json = '{ "b" : 1.10,\r\n "10" : 1e400,\t"9":[ 9007199254740993, -0 ], "b": "\\" a  b \\\\" }'
  expect(compactJson(json)).toBe('{"b":1.10,"10":1e400,"9":[9007199254740993,-0],"b":"\\" a  b \\\\"}')
})
