import { expect, test } from 'vitest'
import type { Version } from '../../ports/key-value/version.ts'
import { findCircle } from './deadlock.ts'
import type { Place } from './waiter.ts'

/** WaitQueues as people draw them: `a: A1 B1/2` is held by A's first call, and wanted by a call inside B's first one. */
function queues(drawn: readonly string[]): Place[] {
  let version = 0
  return drawn.flatMap((line) => {
    const [name = '', calls = ''] = line.split(': ')
    return calls.split(' ').map((owner, at): Place => {
      const state = at === 0 ? 'holds' : 'waits'
      const key = new Uint8Array()
      return { name, owner, by: owner[0]!, state, permits: 1, since: 0, key, version: ++version as Version }
    })
  })
}

test.for<[string, readonly string[], string, string | undefined]>([
  ['two that want what the other has', ['a: A B/1', 'b: B A/1'], 'A/1', 'A/1 B, B/1 A'],
  ['three in a row', ['a: A C/1', 'b: B A/1', 'c: C B/1'], 'A/1', 'A/1 B, B/1 C, C/1 A'],
  ['one of several calls inside', ['a: A B/2', 'b: B A/1', 'c: C B/1'], 'A/1', 'A/1 B, B/2 A'],
  ['two paths that meet again', ['a: A D/1 D/2', 'b: B A/1', 'c: C A/2', 'd: E B/1 C/1'], 'A/1', undefined],
  ['two calls inside one function', ['a: A/1 A/2', 'b: A'], 'A/2', undefined],
  ['a call inside what holds it', ['a: A A/1/1', 'b: A/1'], 'A/1/1', 'A/1/1 A'],
  ['names that only begin alike', ['a: A1 B/1', 'b: B A/1'], 'A/1', undefined],
])('%s', ([, drawn, from, expected]) => {
  const places = queues(drawn)
  const circle = findCircle(places, places.find(({ owner, state }) => owner === from && state === 'waits')!)
  expect(circle?.map(({ waiting, behind }) => `${waiting.owner} ${behind.owner}`).join(', ')).toBe(expected)
})
