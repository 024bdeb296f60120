import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { HybridClock } from './hybrid-clock.ts'
import { LamportClock } from './lamport-clock.ts'
import { VectorClock, type VectorTime } from './vector-clock.ts'

const HOUR_MS = 3_600_000

/**
 * Generates event sequences on three nodes. If `heard` is set, the event is the receipt of a message sent at an earlier
 * event.
 */
const histories = fc.array(fc.record({ node: fc.nat(2), heard: fc.option(fc.nat(30)) }), { maxLength: 30 })

interface Stamped {
  readonly lamport: number
  readonly vector: VectorTime
  readonly hybrid: number
  /** All events that happened before this one. */
  readonly causes: ReadonlySet<number>
}

/**
 * Replays the steps, and stamps each event with all three kinds of clock. The nodes' wall clocks are up to 400 ms
 * apart, and one runs backwards.
 */
function play(steps: readonly { readonly node: number; readonly heard: number | null }[]): Stamped[] {
  const events: Stamped[] = []
  const nodes = [0, 1, 2].map((node) => ({
    lamport: new LamportClock(),
    vector: new VectorClock(`node-${node}`),
    hybrid: new HybridClock(() => 1_000_000 + node * 200 + (node === 1 ? -events.length : events.length)),
    causes: new Set<number>(),
  }))
  for (const { node, heard } of steps) {
    const { lamport, vector, hybrid, causes } = nodes[node]!
    const cause = heard === null ? undefined : events[heard]
    if (cause !== undefined) for (const known of [heard!, ...cause.causes]) causes.add(known)
    events.push({
      lamport: cause ? lamport.receive(cause.lamport) : lamport.tick(),
      vector: cause ? vector.receive(cause.vector) : vector.tick(),
      hybrid: cause ? hybrid.receive(cause.hybrid) : hybrid.tick(),
      causes: new Set(causes),
    })
    causes.add(events.length - 1)
  }
  return events
}

test('causes come before effects on every clock, and the vector clock distinguishes concurrent events', async () => {
  await fc.assert(
    fc.property(histories, (steps) => {
      const events = play(steps)
      for (const [later, effect] of events.entries()) {
        for (const [earlier, event] of events.slice(0, later).entries()) {
          const isCause = effect.causes.has(earlier)
          expect(VectorClock.compare(event.vector, effect.vector)).toBe(isCause ? 'before' : 'concurrent')
          if (!isCause) continue
          expect(event.lamport).toBeLessThan(effect.lamport)
          expect(event.hybrid).toBeLessThan(effect.hybrid)
        }
      }
    }),
    { numRuns: 50 },
  )
})

describe('a vector clock', () => {
  test('compares in both directions', () => {
    expect(VectorClock.compare({ a: 1 }, { a: 1, b: 0 })).toBe('same')
    expect(VectorClock.compare({ a: 2, b: 1 }, { a: 1 })).toBe('after')
  })

  test('takes any name for a node', () => {
    const clock = new VectorClock('__proto__')
    expect(VectorClock.compare(clock.tick(), clock.tick())).toBe('before')
    expect(VectorClock.compare({}, new VectorClock('constructor').tick())).toBe('before')
    expect(JSON.stringify(clock)).toBe('{"__proto__":2}')
  })
})

describe('a hybrid clock', () => {
  test('stays near the wall clock, and keeps advancing when that is set back', () => {
    let wallMs = 5 * HOUR_MS
    const clock = new HybridClock(() => wallMs)
    const first = clock.tick()
    expect(HybridClock.wallMs(first)).toBe(wallMs)
    wallMs -= HOUR_MS
    expect(clock.tick()).toBe(first + 1)
    wallMs += 2 * HOUR_MS
    expect(HybridClock.wallMs(clock.tick())).toBe(wallMs)
  })

  test('refuses a time hours ahead, and stays as it was', () => {
    const wrong = new HybridClock(() => 9 * HOUR_MS)
    const clock = new HybridClock(() => 5 * HOUR_MS)
    const before = clock.tick()
    expect(() => clock.receive(wrong.tick())).toThrow(
      "a timestamp is 14400 seconds ahead of this machine's clock, and at most 0.5 are allowed",
    )
    expect(clock.time).toBe(before)
    const patient = new HybridClock(() => 5 * HOUR_MS, { aheadMsMax: 4 * HOUR_MS })
    expect(patient.receive(wrong.time)).toBe(wrong.time + 1)
  })

  test('counts on where a millisecond is full', () => {
    const clock = new HybridClock(() => 1_000)
    const times = Array.from({ length: 5_000 }, () => clock.tick())
    expect(new Set(times).size).toBe(5_000)
    expect(HybridClock.wallMs(times.at(-1)!)).toBe(1_002)
  })
})

test('each clock resumes from its JSON form', () => {
  const restored = <Time>(clock: object): Time => JSON.parse(JSON.stringify(clock))
  const lamport = new LamportClock(6)
  lamport.tick()
  expect(new LamportClock(restored(lamport)).tick()).toBe(8)
  const vector = new VectorClock('a', { a: 1, b: 2 })
  vector.tick()
  expect(new VectorClock('a', restored(vector)).tick()).toEqual({ a: 3, b: 2 })
  const hybrid = new HybridClock(() => 1_000)
  const time = hybrid.tick()
  expect(new HybridClock(() => 900, { time: restored(hybrid) }).tick()).toBe(time + 1)
})

test.for([
  [() => new LamportClock().receive('7' as never), 'returned by tick(); got "7"'],
  [() => new LamportClock(-1), 'returned by tick(); got -1'],
  [() => new VectorClock(''), 'the node name must be a non-empty string; got ""'],
  [() => new VectorClock('a').receive(7 as never), 'found 7 in a time'],
  [() => VectorClock.compare({ a: 1.5 }, {}), 'found 1.5 in a time'],
  [() => new HybridClock(Date.now() as never), 'must be a function such as Date.now'],
  [() => new HybridClock(Date.now, { aheadMsMac: 5 } as never), 'did you mean "aheadMsMax"?'],
  [() => new HybridClock(() => Number.NaN).tick(), 'the wall clock returned NaN'],
  [() => new HybridClock(Date.now).receive(Number.NaN), 'returned by tick(); got NaN'],
] as const)('%s is refused: %s', ([call, message]) => {
  expect(call).toThrow(message)
})
