import { expect, test } from 'vitest'
import { text, utf8 } from '../../../../foundation/bytes.ts'
import { versionFromNumber } from '../../../../ports/key-value/version.ts'
import { SearchQueue, WAITING_SLICES_MAX } from './search-queue.ts'
import { searchSlice } from './search-slice.ts'

const rowOf = (at: number, json: string) => ({
  key: utf8(`k\0${String(at).padStart(6, '0')}`),
  value: utf8(json),
  version: versionFromNumber(1),
})
const numberOf = (key: Uint8Array | undefined) => key && Number(text(key).slice(2))

/** Searches an endless range of equal rows, and returns the numbers of the rows that were sent and of the next one. */
function sliceOf(json: string, search: object, rowsMax = Number.MAX_SAFE_INTEGER) {
  function* rows() {
    for (let at = 0; ; at++) yield rowOf(at, json)
  }
  const { rows: sent, next } = searchSlice(rows(), JSON.stringify({ count: 2, ...search }), rowsMax)
  return { sent: sent.map(({ key }) => numberOf(key)), next: numberOf(next) }
}

const many = (comparison: string): string => Array(250).fill(comparison).join(' or ')

test('a slice ends at its row limit, or in key order as soon as it has enough matches', () => {
  expect(sliceOf('{"a":1}', { sort: 'a' }, 10)).toEqual({ sent: [0, 1], next: 10 })
  expect(sliceOf('{"a":1}', { where: 'a = 1' }, 10)).toEqual({ sent: [0, 1], next: undefined })
})

test.each([
  ['small rows', '{}', { where: 'a = 1' }, 15_000],
  ['large rows', JSON.stringify('x'.repeat(100_000)), { where: 'a = 1' }, 10],
  ['rows that are not JSON', 'x', {}, 1_600],
  ['many comparisons', '{}', { where: many('a = 1') }, 700],
  ['many searches in text', JSON.stringify({ a: 'x'.repeat(1_000) }), { where: many('a contains "y"') }, 4],
  ['many sort fields', '{}', { sort: Array(128).fill('a').join() }, 300],
])('a slice of %s is bounded, whatever limit the client asks for', (_, json, search, rowsMax) => {
  const { next } = sliceOf(json, search)
  expect(next).toBeGreaterThan(0)
  expect(next).toBeLessThanOrEqual(rowsMax)
})

test('a row that costs more than a slice is left to the client', () => {
  const where = `a contains "b${'a'.repeat(16_000)}"`
  expect(sliceOf(JSON.stringify({ a: 'a'.repeat(1_000_000) }), { where })).toEqual({ sent: [0], next: 1 })
})

test.each([
  { where: `${'('.repeat(33)}a = 1${')'.repeat(33)}` },
  { where: `${many('a = 1')} or a = 1` },
  { where: `a = "${'x'.repeat(16_384)}"` },
  { where: 1 },
  { sort: 'a'.repeat(257) },
  { sort: 'a', after: 'nonsense' },
  { sort: 'a', cutoff: 'x'.repeat(200_000) },
  { count: 0 },
  { count: '1' },
])('a node refuses a search that is malformed or exceeds a limit (%#)', (search) => {
  expect(() => sliceOf('{}', search)).toThrow(expect.objectContaining({ code: 'invalid' }))
})

test.each(['', 'null', '[]', '7'])('a node refuses the search %j', (json) => {
  expect(() => searchSlice([], json, 1)).toThrow(expect.objectContaining({ code: 'invalid' }))
})

test('the queue runs one slice in each event-loop iteration, in order, and is bounded', () => {
  const due: (() => void)[] = []
  const queue = new SearchQueue({ soon: (run) => void due.push(run) })
  const ran: number[] = []
  for (let at = 0; at < WAITING_SLICES_MAX; at++) expect(queue.offer(() => ran.push(at))).toBe(true)
  expect(queue.offer(() => ran.push(-1))).toBe(false)
  for (let at = 0; at < WAITING_SLICES_MAX; at++) {
    for (const run of due.splice(0)) run()
    expect([ran.length, ran.at(-1)]).toEqual([at + 1, at])
  }
  expect(due).toEqual([])
})
