import { expect, test } from 'vitest'
import { FailureStreak } from './failure-streak.ts'

const failures = (streak: FailureStreak, ids: string): (number | undefined)[] =>
  [...ids].map((id) => streak.failed(id))

test('when one after another fails there is a rest, longer each time, until one succeeds', () => {
  const streak = new FailureStreak()
  expect(failures(streak, 'abcdefa')).toEqual([
    undefined,
    undefined,
    undefined,
    undefined,
    1_000,
    2_000,
    4_000,
  ])
  streak.succeeded()
  expect(streak.failed('b')).toBeUndefined()
})

test('a few that are left and always fail are soon held to account', () => {
  const streak = new FailureStreak()
  failures(streak, 'abcde')
  expect(failures(streak, 'eeeee').at(-1)).toBeUndefined()
})

test('the rest goes on when the second round of tries has the opposite order', () => {
  const streak = new FailureStreak()
  failures(streak, 'abcde')
  expect(failures(streak, 'edcba')).not.toContain(undefined)
})
