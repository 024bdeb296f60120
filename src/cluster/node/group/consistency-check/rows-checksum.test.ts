import { expect, test } from 'vitest'
import { text, utf8 } from '../../../../foundation/bytes.ts'
import type { FrozenTable, Row } from '../../../storage/table/table.ts'
import { space } from '../../state-machine/row.ts'
import { RowsChecksum, type RowsSum } from './rows-checksum.ts'

const row = (inSpace: number, key: string, value: string): Row => ({
  key: Uint8Array.of(inSpace, ...utf8(key)),
  value: utf8(value),
})

const rows: readonly Row[] = [
  row(space.time, '', 'own'),
  row(space.session, 's', 'own'),
  row(space.idempotency, 'i', 'shared'),
  row(space.change, 'c', 'own'),
  row(space.member, 'm', 'shared'),
  ...['a', 'b', 'c', 'd'].map((key) => row(space.user, key, key.repeat(100))),
]

function sumOf(of: readonly Row[], { from = '', bytesMax = 1e9, stepBytes = 1e9 } = {}): RowsSum {
  const table: FrozenTable = {
    position: undefined!,
    scan: (start, end) =>
      of.filter(
        ({ key }) => Buffer.compare(key, start) >= 0 && (end === undefined || Buffer.compare(key, end) < 0),
      ),
    close: () => {},
  }
  const start = from === '' ? new Uint8Array(0) : Uint8Array.of(space.user, ...utf8(from))
  const checksum = new RowsChecksum(table, start, bytesMax)
  let sum: RowsSum | undefined
  for (let steps = 0; sum === undefined; steps++) {
    expect(steps, 'every step reads something').toBeLessThan(100)
    sum = checksum.step(stepBytes)
  }
  return sum
}

test('the sum is the same however small the steps are', () => {
  const whole = sumOf(rows)
  expect(whole.next).toEqual(new Uint8Array(0))
  for (const stepBytes of [1, 90, 150, 300]) expect(sumOf(rows, { stepBytes })).toEqual(whole)
})

test('every row that nodes share counts, and none that each has for itself', () => {
  const { sum } = sumOf(rows)
  for (const [i, { key, value }] of rows.entries()) {
    const changed = rows.with(i, { key, value: Uint8Array.of(...value.subarray(1), 0) })
    const isShared = ![space.time, space.session, space.change].some((own) => own === key[0])
    expect(sumOf(changed).sum !== sum, text(key)).toBe(isShared)
    expect(sumOf(rows.toSpliced(i, 1)).sum !== sum, text(key)).toBe(isShared)
  }
})

test('a large table is read in parts that follow one another', () => {
  const parts: RowsSum[] = [sumOf(rows, { bytesMax: 150 })]
  while (parts.at(-1)!.next.length > 0 && parts.length < 10) {
    parts.push(sumOf(rows, { from: text(parts.at(-1)!.next.subarray(1)), bytesMax: 150 }))
  }
  expect(parts.map(({ next }) => text(next.subarray(1)))).toEqual(['c', ''])
  // A corrupt row changes only the checksum of the key range that contains it.
  const damaged = rows.with(-1, row(space.user, 'd', 'd'.repeat(99)))
  expect(sumOf(damaged, { bytesMax: 150 })).toEqual(parts[0])
  expect(sumOf(damaged, { from: 'c', bytesMax: 150 })).not.toEqual(parts[1])
})
