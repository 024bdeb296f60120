import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { PaxosQueue } from './paxos-queue.ts'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

/** A queue whose requests are named, and stay in flight until the test ends them. */
function scripted() {
  const queue = new PaxosQueue<string>()
  const inFlight = new Map<string, PromiseWithResolvers<string>>()
  const results: Record<string, unknown> = {}
  return {
    results,
    sent: () => [...inFlight.keys()],
    add(name: string, { bucket = 0, identity }: { bucket?: number; identity?: string } = {}) {
      const send = () => inFlight.set(name, Promise.withResolvers()).get(name)!.promise
      return queue.add({ bucket, identity, send }, (settled) => {
        results[name] = settled
      })
    },
    async end(name: string, how: 'resolve' | 'reject' = 'resolve') {
      inFlight.get(name)![how](name)
      await vi.advanceTimersByTimeAsync(0)
    },
  }
}

test('each bucket has one statement in flight, also after a failure and after it was idle', async () => {
  const { add, end, sent, results } = scripted()
  for (const name of ['a', 'b', 'c']) add(name)
  add('other', { bucket: 1 })
  expect(sent()).toEqual(['a', 'other'])
  await end('a', 'reject')
  expect(sent()).toEqual(['a', 'other', 'b'])
  await end('b')
  await end('c')
  add('later')
  expect(sent()).toEqual(['a', 'other', 'b', 'c', 'later'])
  expect(results).toEqual({ a: { error: 'a' }, b: { value: 'b' }, c: { value: 'c' } })
})

test('waiting reads of one key share a request, but never one that was sent before they were called', async () => {
  const { add, end, sent, results } = scripted()
  for (const name of ['first', 'second', 'third']) add(name, { identity: 'key' })
  add('unrelated', { identity: 'another key' })
  await end('first')
  add('late', { identity: 'key' })
  await end('second')
  expect(results).toEqual({
    first: { value: 'first' },
    second: { value: 'second' },
    third: { value: 'second' },
  })
  await end('unrelated')
  expect(sent()).toEqual(['first', 'second', 'unrelated', 'late'])
})

test('a withdrawn request is never sent, and the reads that would have shared it are', async () => {
  const { add, end, sent } = scripted()
  add('first')
  const withdrawals = [add('write'), add('aborted', { identity: 'key' })]
  add('kept', { identity: 'key' })
  for (const withdraw of withdrawals) withdraw()
  await end('first')
  expect(sent()).toEqual(['first', 'kept'])
})

test('a statement without a response holds up its bucket for one second, and still gets a late response', async () => {
  const { add, end, sent, results } = scripted()
  for (const name of ['hung', 'second', 'third']) add(name)
  await vi.advanceTimersByTimeAsync(1_000)
  await end('hung')
  expect([sent(), results]).toEqual([['hung', 'second'], { hung: { value: 'hung' } }])
})
