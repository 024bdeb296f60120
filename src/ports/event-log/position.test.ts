import { expect, test } from 'vitest'
import { earlier, later } from './position.ts'

test('a position that predates a partition is at offset 0 of it', () => {
  const [before, since] = [[5], [3, 7]]
  expect([earlier(before, since), earlier(since, before)]).toEqual([
    [3, 0],
    [3, 0],
  ])
  expect([later(before, since), later(since, before)]).toEqual([
    [5, 7],
    [5, 7],
  ])
})
