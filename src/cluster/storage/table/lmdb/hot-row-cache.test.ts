import { expect, test, vi } from 'vitest'
import { text, utf8 } from '../../../../foundation/bytes.ts'
import { HotRowCache } from './hot-row-cache.ts'

function rowsOf(stored: Record<string, string>) {
  const read = vi.fn((key: Uint8Array) => (text(key) in stored ? utf8(stored[text(key)]!) : undefined))
  const rows = new HotRowCache(read)
  // Looks up a key with a constant hash, so that all keys collide.
  const get = (key: string) => {
    const value = rows.get(utf8(key), 7)
    const found = value && text(value)
    value?.fill(0)
    return found
  }
  return { rows, read, get }
}

test.each(['guard', 'missing'])('the row %s is read from LMDB twice, and then no more', (key) => {
  const stored: Record<string, string> = { guard: 'one' }
  const { get, read } = rowsOf(stored)
  for (let i = 0; i < 5; i++) expect(get(key)).toBe(stored[key])
  expect(read).toHaveBeenCalledTimes(2)
})

test('keys with the same hash are distinguished, and large rows are not kept', () => {
  const stored: Record<string, string> = { a: 'one', b: 'two', large: 'x'.repeat(1_000) }
  const { get, read } = rowsOf(stored)
  for (const key of ['a', 'a', 'b', 'a', 'c', 'b']) expect(get(key)).toBe(stored[key])
  read.mockClear()
  for (let i = 0; i < 3; i++) expect(get('large')).toBe(stored.large)
  expect(read).toHaveBeenCalledTimes(3)
})
