import { expect, test } from 'vitest'
import type { Version } from '../../ports/key-value/version.ts'
import { findCycle } from './deadlock.ts'
import type { Waiter } from './waiter.ts'

/**
 * Parses one lock queue per line. `a: A1 B1/2` means that call 1 of process A holds lock `a`, and that call 2 of
 * process B, nested in its call 1, waits for it.
 */
function queues(drawn: readonly string[]): Waiter[] {
  let version = 0
  return drawn.flatMap((line) => {
    const [name = '', calls = ''] = line.split(': ')
    return calls.split(' ').map((owner, at): Waiter => {
      const state = at === 0 ? 'holds' : 'waits'
      const key = new Uint8Array()
      return { name, owner, by: owner[0]!, state, permits: 1, since: 0, key, version: ++version as Version }
    })
  })
}

test.for<[string, readonly string[], string, string | undefined]>([
  ['two calls that wait for each other', ['a: A B/1', 'b: B A/1'], 'A/1', 'A/1 B, B/1 A'],
  ['a cycle of three calls', ['a: A C/1', 'b: B A/1', 'c: C B/1'], 'A/1', 'A/1 B, B/1 C, C/1 A'],
  ['one of several nested calls', ['a: A B/2', 'b: B A/1', 'c: C B/1'], 'A/1', 'A/1 B, B/2 A'],
  ['two paths that meet again', ['a: A D/1 D/2', 'b: B A/1', 'c: C A/2', 'd: E B/1 C/1'], 'A/1', undefined],
  ['two calls inside one function', ['a: A/1 A/2', 'b: A'], 'A/2', undefined],
  ['a call nested in the holder', ['a: A A/1/1', 'b: A/1'], 'A/1/1', 'A/1/1 A'],
  ['owners that only share a prefix', ['a: A1 B/1', 'b: B A/1'], 'A/1', undefined],
])('%s', ([, drawn, from, expected]) => {
  const waiters = queues(drawn)
  const cycle = findCycle(waiters, waiters.find(({ owner, state }) => owner === from && state === 'waits')!)
  expect(cycle?.map(({ waiting, blocker }) => `${waiting.owner} ${blocker.owner}`).join(', ')).toBe(expected)
})
