import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { compareBytes, utf8 } from '../../../../../foundation/bytes.ts'
import { type RowAddress, RowArena } from './row-arena.ts'
import { ChunkPool } from './row-chunks.ts'
import { inOrder, inReverse, SortedRuns } from './sorted-runs.ts'

/** Counts the accesses to keys. */
class CountingArena extends RowArena {
  polls = 0

  override compare(left: RowAddress, right: RowAddress): number {
    this.polls++
    return super.compare(left, right)
  }

  override compareKey(address: RowAddress, key: Uint8Array): number {
    this.polls++
    return super.compareKey(address, key)
  }

  override keyByte(address: RowAddress, at: number): number {
    this.polls++
    return super.keyByte(address, at)
  }

  override commonBytes(left: RowAddress, right: RowAddress, known: number, most: number): number {
    this.polls++
    return super.commonBytes(left, right, known, most)
  }
}

const begin = (): { rows: CountingArena; order: SortedRuns; add(key: Uint8Array): RowAddress } => {
  const rows = new CountingArena(new ChunkPool())
  const order = new SortedRuns(rows)
  const add = (key: Uint8Array): RowAddress => {
    const address = rows.append(key, undefined)
    order.add(address, key.length)
    return address
  }
  return { rows, order, add }
}

// Keys with common prefixes of all lengths, keys that are prefixes of others, and zero bytes, which must not act as
// terminators.
const key = fc
  .tuple(
    fc.constantFrom('', 'a', 'default/', 'default/users/', 'x'.repeat(300)),
    fc.uint8Array({ maxLength: 12 }),
  )
  .map(
    ([beginning, rest]) =>
      new Uint8Array([...utf8(beginning), ...rest.map((byte) => [0, 1, 97, 255][byte % 4]!)]),
  )

describe('rows in order', () => {
  test('are those of a sorted array, the newest of each key, however often they are read', async () => {
    await fc.assert(
      fc.property(fc.array(fc.tuple(key, fc.nat(9)), { maxLength: 400 }), key, (steps, from) => {
        const { rows, order, add } = begin()
        const newest = new Map<string, { readonly key: Uint8Array; readonly address: RowAddress }>()
        const seen: {
          readonly runs: ReturnType<SortedRuns['runs']>
          readonly expected: { readonly from: RowAddress[]; readonly before: RowAddress[] }
        }[] = []
        const expected = () => {
          const inOrder = [...newest.values()].sort((left, right) => compareBytes(left.key, right.key))
          const addresses = (isFrom: boolean): RowAddress[] =>
            inOrder.filter((row) => compareBytes(row.key, from) >= 0 === isFrom).map(({ address }) => address)
          return { from: addresses(true), before: addresses(false).reverse() }
        }
        for (const [added, ask] of steps) {
          newest.set(String(added), { key: added, address: add(added) })
          if (ask === 0) seen.push({ runs: order.runs(), expected: expected() })
        }
        seen.push({ runs: order.runs(), expected: expected() })
        for (const { runs, expected } of seen) {
          expect([...inOrder(rows, runs, from)]).toEqual(expected.from)
          expect([...inReverse(rows, runs, from)]).toEqual(expected.before)
          const all = [...expected.before].reverse().concat(expected.from)
          expect([...inReverse(rows, runs, undefined)]).toEqual(all.reverse())
        }
      }),
    )
  })

  test('are in order where there are many', () => {
    const { rows, order, add } = begin()
    const names: string[] = []
    for (let i = 0; i < 30_000; i++) {
      const name = `default/${(Math.imul(i, 2654435761) >>> 0).toString(36)}`
      names.push(name)
      add(utf8(name))
      if (i % 1_000 === 0) order.runs()
    }
    const found = Array.from(inOrder(rows, order.runs(), utf8('')), (address) => rows.nameAt(address))
    expect(found).toEqual(names.sort())
  })

  test('take little at a time: the first who asks does not pay for all who wrote', () => {
    const { rows, order, add } = begin()
    let most = 0
    const looksOf = (work: () => void): void => {
      const before = rows.polls
      work()
      most = Math.max(most, rows.polls - before)
    }
    for (let i = 0; i < 200_000; i++) {
      const name = utf8(`users/${Math.imul(i, 2654435761) >>> 0}`)
      looksOf(() => add(name))
    }
    for (let i = 0; i < 100; i++) looksOf(() => inOrder(rows, order.runs(), utf8('users/3')).next())
    // Bound the key accesses of any single step. A sort makes about a dozen accesses per row, and a merge makes one.
    expect(most).toBeLessThan(100_000)
    expect(order.runs().length).toBeLessThanOrEqual(16)
  })

  test('end up in few runs although every scan follows a write', () => {
    const { order, add } = begin()
    for (let i = 0; i < 150_000; i++) {
      add(utf8(`users/${Math.imul(i, 2654435761) >>> 0}`))
      if (i >= 149_000) order.runs()
    }
    expect(order.runs().length).toBeLessThanOrEqual(17)
  })
})
