import { expect, test } from 'vitest'
import { type KeyRow, markChanged } from './key-rows.ts'

const row = (key: string, version: number): KeyRow => ({ key, version, value: 'x' })

test('keys that changed or appeared while the page was open are marked, and stay marked', () => {
  const first = markChanged([row('a', 1), row('b', 2)], undefined)
  const second = markChanged([row('a', 3), row('b', 2), row('c', 4)], first)
  const third = markChanged([row('a', 3), row('c', 4)], second)
  const news = (rows: readonly KeyRow[]) => rows.map(({ key, isNews = false }) => [key, isNews])
  expect(news(first)).toEqual([
    ['a', false],
    ['b', false],
  ])
  expect(news(second)).toEqual([
    ['a', true],
    ['b', false],
    ['c', true],
  ])
  expect(news(third)).toEqual([
    ['a', true],
    ['c', true],
  ])
})
