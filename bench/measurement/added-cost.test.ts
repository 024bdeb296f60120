import { expect, test } from 'vitest'
import { addedCost, type Measured, withoutChores } from './added-cost.ts'

/** One slice for each second from `fromMs` on. */
const measured = (
  fromMs: number,
  usedMs: number[],
  compared: [number, number],
  last_index: number,
): Measured => ({
  load: `from ${fromMs}`,
  slices: usedMs.map((ms, i) => ({
    fromMs: fromMs + 1_000 * i,
    toMs: fromMs + 1_000 * (i + 1),
    usedMs: [ms],
  })),
  before: { compared_index: compared[0] },
  after: { compared_index: compared[1], last_index },
})

test('comparisons of copies and readings of the leader are left out, and other expensive moments count', () => {
  const all = [
    measured(0, [10, 90, 30], [0, 0], 5),
    measured(3_000, [300], [0, 0], 9),
    measured(4_000, [300], [0, 8], 12),
    measured(5_000, [10, 90], [8, 8], 15),
  ]
  expect(withoutChores(all, [1_500])).toEqual([
    { load: 'from 0', percents: [2] },
    { load: 'from 5000', percents: [5] },
  ])
})

test('one expensive period without load does not make a load look cheap', () => {
  const periods = [2, 3, 9, 3, 2].map((percent, i) => ({
    load: i % 2 === 1 ? 'tabs' : undefined,
    percents: [percent],
  }))
  expect(addedCost(periods, 'tabs')).toEqual([[1], [1]])
})
