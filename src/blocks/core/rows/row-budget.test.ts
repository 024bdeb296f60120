import { expect, test } from 'vitest'
import { Allowance } from './row-budget.ts'

test('what short things leave is for long ones after them, and each gets something', () => {
  const allowance = new Allowance(1_000, 4)
  const taken = [10, 5_000, 0, 5_000].map((rows) => {
    const took = Math.min(rows, allowance.next(400))
    allowance.took(took)
    return took
  })
  expect(taken).toEqual([10, 330, 0, 400])
  const spent = new Allowance(1, 3)
  expect([spent.next(400), spent.next(400), spent.next(400)]).toEqual([1, 1, 1])
})
