import { expect, test } from 'vitest'
import { versionFromNumber, versionFromText, versionToText } from './version.ts'

test('a version round-trips through its string, and other strings are rejected', () => {
  for (const number of [0, 7, 2 ** 53 - 1]) {
    const version = versionFromNumber(number)
    expect(versionFromText(versionToText(version))).toBe(version)
  }
  for (const text of [
    '',
    ' 7',
    '07',
    '-1',
    '1.5',
    '1e3',
    '9007199254740993',
    '"7"',
    7 as unknown as string,
  ]) {
    expect(() => versionFromText(text), String(text)).toThrow(
      /is not a version: pass a string returned by versionToText/,
    )
  }
})
