import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import {
  bytesFrom,
  compareBytes,
  concatBytes,
  documentText,
  equalBytes,
  prefixEnd,
  text,
  utf8,
} from './bytes.ts'

const short = fc.uint8Array({ max: 255, maxLength: 4 })

test('bytes order like memcmp', async () => {
  await fc.assert(
    fc.property(short, short, (left, right) => {
      expect(Math.sign(compareBytes(left, right))).toBe(Math.sign(Buffer.compare(left, right)))
      expect(equalBytes(left, right)).toBe(Buffer.compare(left, right) === 0)
    }),
  )
})

test('the end of a prefix is the first key behind all that begin with it', async () => {
  await fc.assert(
    fc.property(short, short, (prefix, key) => {
      const end = prefixEnd(prefix)
      const begins = equalBytes(key.subarray(0, prefix.length), prefix)
      const inside = compareBytes(key, prefix) >= 0 && (end === undefined || compareBytes(key, end) < 0)
      expect(inside).toBe(begins)
    }),
  )
})

test('nothing comes after the keys that begin with the largest bytes', () => {
  expect(prefixEnd(new Uint8Array([255, 255]))).toBeUndefined()
  const buffer = Buffer.from('a')
  expect([prefixEnd(buffer)?.[0], buffer[0]]).toEqual([0x62, 0x61])
  expect(prefixEnd(new Uint8Array([1, 255]))).toEqual(new Uint8Array([2]))
})

test('joined bytes are the parts in order', async () => {
  await fc.assert(
    fc.property(fc.array(short), (parts) => {
      expect(concatBytes(parts)).toEqual(new Uint8Array(Buffer.concat(parts)))
    }),
  )
})

test('text comes back as it was, on both sides of the size that is copied by loops', () => {
  for (const length of [0, 1, 61, 62, 63, 64, 65]) {
    for (const first of ['', '\0', 'é', '\ufeff']) {
      const given = first + 'a'.repeat(length)
      const bytes = utf8(given)
      expect(text(bytes)).toBe(given)
      expect(bytesFrom(bytes, 8)).toEqual(bytes.subarray(8))
    }
  }
})

test('a document loses its byte order mark', () => {
  expect(['\ufeff{}', '{}'].map(utf8).map(documentText)).toEqual(['{}', '{}'])
})
