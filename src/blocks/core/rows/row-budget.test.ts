import { expect, test } from 'vitest'
import { RowBudget } from './row-budget.ts'

test('rows that short scans leave go to later scans, and every scan gets at least one', () => {
  const budget = new RowBudget(1_000, 4)
  const taken = [10, 5_000, 0, 5_000].map((rows) => {
    const took = Math.min(rows, budget.next(400))
    budget.spend(took)
    return took
  })
  expect(taken).toEqual([10, 330, 0, 400])
  const spent = new RowBudget(1, 3)
  expect([spent.next(400), spent.next(400), spent.next(400)]).toEqual([1, 1, 1])
})
