import assert from 'node:assert'
import { expect, test } from 'vitest'
import type { TestDure } from '../test-dure/test-dure.ts'
import { type CrashTest, crashTest } from './crash-test.ts'

class Declined extends Error {}

const PARTS = ['flight', 'room', 'car']

/** A trip whose undo of the step `forgotten` does nothing. `outcomes` collects how its runs end. */
function trip(outcomes: Set<unknown>, forgotten?: string): CrashTest<Set<string>, unknown> {
  const define = (dure: TestDure, booked: Set<string>) =>
    dure.saga(
      'trip',
      async (steps) => {
        for (const part of PARTS)
          await steps.step(part, () => void booked.add(part), {
            undo: () => part === forgotten || booked.delete(part),
          })
      },
      { undoOn: [Declined] },
    )
  return {
    faults: ['crash-before'],
    pairs: 0,
    failSteps: () => new Declined(),
    setup: () => new Set<string>(),
    app: (dure, booked) => define(dure, booked).work(),
    run: (dure, booked) => define(dure, booked).start(null, { id: 'a' }),
    check: async (dure, booked) => {
      const { state, steps } = (await define(dure, booked).get('a').state())!
      outcomes.add(`${state} at ${steps.at(-1)!.name}`)
      assert.equal(booked.size, state === 'done' ? PARTS.length : 0, `${[...booked]} stays booked`)
    },
  }
}

test('failSteps compensates every prefix of a saga, also with a crash', async () => {
  const outcomes = new Set()
  await crashTest({ ...trip(outcomes), pairs: 200 })
  expect([...outcomes]).toEqual(['done at car', ...PARTS.map((part) => `undone at ${part}`)])
})

test('failSteps finds a faulty undo that crashes do not, and only replays that run', async () => {
  const { failSteps: _, ...crashes } = trip(new Set(), 'room')
  await crashTest(crashes)
  const failure = await crashTest(trip(new Set(), 'room')).then(String, (error: Error) => error.message)
  expect(failure).toMatch(/^permanent failure of the step "car" of trip: room stays booked/)
  const only = Number(/only: (\d+)/.exec(failure)![1])
  await expect(crashTest({ ...trip(new Set(), 'room'), only })).rejects.toThrow('the step "car" of trip')
})

test('failSteps can leave steps out, and an error that undoOn does not list compensates nothing', async () => {
  const outcomes = new Set()
  const failSteps = ({ step }: { readonly step: string }) =>
    step === 'flight' ? new Error('an outage') : undefined
  await crashTest({ ...trip(outcomes), failSteps })
  expect([...outcomes]).toEqual(['done at car', expect.stringMatching(/^(stuck|waiting) at flight$/)])
})

test.each([
  [true, 'failSteps is true'],
  [() => undefined, 'failSteps returned no error'],
])('failSteps must be a function that returns an error: %s', (failSteps, message) =>
  expect(crashTest({ ...trip(new Set()), failSteps: failSteps as never })).rejects.toThrow(message),
)
