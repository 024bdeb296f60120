import { AsyncLocalStorage } from 'node:async_hooks'
import { expect, test } from 'vitest'
import { SLICE_MS, TimeSlices } from './time-slices.ts'

function manualLoop() {
  let nowMs = 0
  const immediates: (() => void)[] = []
  const { deferIfBusy } = new TimeSlices({ nowMs: () => nowMs, immediate: (run) => immediates.push(run) })
  return {
    deferIfBusy,
    immediates,
    pass: (ms: number) => (nowMs += ms),
    iterate() {
      for (const run of immediates.splice(0)) run()
    },
  }
}

test('work is deferred only once its iteration has used a slice, and idle time does not count', () => {
  const { deferIfBusy, immediates, pass, iterate } = manualLoop()
  expect(deferIfBusy(() => {})).toBe(false)
  iterate()
  expect(immediates).toEqual([])
  pass(1_000)
  expect(deferIfBusy(() => {})).toBe(false)
  pass(SLICE_MS - 1)
  expect(deferIfBusy(() => {})).toBe(false)
  pass(1)
  expect(deferIfBusy(() => {})).toBe(true)
})

test('loops whose steps each use a whole slice take turns, one in each iteration', () => {
  const { deferIfBusy, pass, iterate } = manualLoop()
  let steps = ''
  const work = (name: string): void => {
    while (!deferIfBusy(() => work(name))) {
      steps += name
      pass(SLICE_MS)
    }
  }
  for (const name of 'abc') work(name)
  for (let i = 0; i < 5; i++) {
    steps += ' '
    iterate()
  }
  expect(steps).toBe('a a b c a b')
})

test('deferred work resumes in its own async context', () => {
  const { deferIfBusy, pass, iterate } = manualLoop()
  const tenant = new AsyncLocalStorage<string>()
  const seen: unknown[] = []
  deferIfBusy(() => {})
  pass(SLICE_MS)
  for (const name of 'ab') tenant.run(name, () => deferIfBusy(() => seen.push(tenant.getStore())))
  iterate()
  expect(seen).toEqual(['a', 'b'])
})
