import { expect, test } from 'vitest'
import { movesToBalance } from './balance.ts'

const after = (homes: string, servers: string) => {
  const moves = movesToBalance([...homes], [...servers])
  const placed = [...homes]
  for (const { store, to } of moves) placed[store] = to
  return [placed.join(''), moves.length]
}

test('a rebalance evens out the stores with the fewest moves', () => {
  expect(after('abababab', 'abcd')).toEqual(['ababccdd', 4])
  expect(after('abcdabcd', 'ab')).toEqual(['abaaabbb', 4])
  expect(after('bbbaa', 'ab')).toEqual(['bbbaa', 0])
  expect(after('aa', 'abc')).toEqual(['ab', 1])
})
