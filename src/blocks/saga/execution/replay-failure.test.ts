import { expect, test } from 'vitest'
import type { Journal } from '../storage/journal.ts'
import { bugAfterCrash } from './replay-failure.ts'

const ended = { order: 0, end: {} }

test.for([
  { what: 'a step', steps: { last: ended }, place: 'after last' },
  { what: 'a parallel sleep', steps: { last: { ...ended, kind: 'sleep' } }, place: undefined },
  {
    what: 'the sleep of a race',
    steps: { last: { ...ended, kind: 'sleep' }, race: { ...ended, order: 1, firstOrder: 0 } },
    place: 'after last',
  },
])('after a crash, a TypeError that follows $what is blamed on the place $place', ({ steps, place }) => {
  const journal = { run: {}, steps: new Map(Object.entries(steps)), claimed: { isRecovered: true } }
  expect(bugAfterCrash(journal as unknown as Journal, new TypeError('a bug'), new Map([['last', {}]]))).toBe(
    place,
  )
})
