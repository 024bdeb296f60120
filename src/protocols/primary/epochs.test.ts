import { expect, test } from 'vitest'
import { agreedIndex, type EpochStart } from './epochs.ts'

const first: EpochStart = { epoch: 1, index: 0, after: 0 }
/** The second primary had only 42 of the first primary's log entries when it took over. */
const second: EpochStart = { epoch: 2, index: 42, after: 1 }
/** The second primary's entries were all lost, and the third primary continued after entry 41 of epoch 1. */
const third: EpochStart = { epoch: 3, index: 41, after: 1 }

test('a log that is only behind agrees as far as it goes', () => {
  expect(agreedIndex([first, second], 2, { index: 30, epoch: 1 })).toBe(30)
  expect(agreedIndex([first, second], 2, { index: 45, epoch: 2 })).toBe(45)
})

test('what an earlier primary took alone lies beyond the place where the next one began', () => {
  expect(agreedIndex([first, second], 2, { index: 50, epoch: 1 })).toBe(42)
})

test('an epoch of which nothing is left agrees as far as the one before it', () => {
  expect(agreedIndex([first, second, third], 3, { index: 60, epoch: 2 })).toBe(41)
  const early: EpochStart = { epoch: 2, index: 7, after: 1 }
  expect(agreedIndex([first, early, third], 3, { index: 60, epoch: 2 })).toBe(7)
})

test('nothing is taken to agree when the beginnings are forgotten', () => {
  expect(agreedIndex([third], 3, { index: 60, epoch: 2 })).toBe(0)
  expect(agreedIndex([first], 1, { index: 0, epoch: 0 })).toBe(0)
})
