import { expect, test } from 'vitest'
import { SortedList } from './sorted-list.ts'

test('a snapshot has the items of its range in order, whatever changes afterwards', () => {
  const list = new SortedList<number>((left, right) => left - right)
  const sorted = Array.from({ length: 1_000 }, (_, at) => at)
  const shuffled = sorted.map((item) => (item * 387) % 1_000)
  const from = (bound: number) => (item: number) => item >= bound
  for (const item of shuffled) list.add(item)
  const forwards = list.between(from(100), from(900))
  const backwards = list.between(from(-1), from(2_000), true)
  expect([...list.between(from(500), from(499))]).toEqual([])
  for (const item of shuffled) if (item !== 700) list.delete(item)
  expect([...forwards]).toEqual(sorted.slice(100, 900))
  expect([...backwards]).toEqual(sorted.toReversed())
  expect([list.first(), list.first(from(701))]).toEqual([700, undefined])
})
