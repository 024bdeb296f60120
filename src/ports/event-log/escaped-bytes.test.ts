import { expect, test } from 'vitest'
import { text, utf8 } from '../../foundation/bytes.ts'
import { bytesToString, escapedBytesOf } from './escaped-bytes.ts'
import { textKeyOf } from './event-key.ts'

const TEXTS = ['', '서울', '\ufeffa', '\ufffd', '\ufffd0x', '\ufffd0x8', '\ufffd0x61', '\ufffd0xC8']

test.for(TEXTS)('the text %j stays as it is', (string) => {
  expect([bytesToString(utf8(string)), escapedBytesOf(string)]).toEqual([string, undefined])
})

test('binary data is escaped, and so is a text that looks like an escape', () => {
  let bytes: Uint8Array = Uint8Array.of(0, 0xc8)
  expect(bytesToString(bytes)).toBe('\ufffd0x00c8')
  for (const _ of [1, 2, 3]) {
    const string = bytesToString(bytes)
    expect(escapedBytesOf(string)).toEqual(Uint8Array.from(bytes))
    // The slot of a key depends on this text.
    expect(textKeyOf(string)).toBe(text(bytes))
    bytes = utf8(string)
  }
})
