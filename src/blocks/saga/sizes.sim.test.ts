import { expect, test } from 'vitest'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'
import { undoAlways } from './testing/undo-always.ts'

const times = <Value>(length: number, make: (i: number) => Promise<Value>) =>
  Promise.all(Array.from({ length }, (_, i) => make(i)))

test('compensations that always fail block none of a thousand healthy sagas', () =>
  inVirtualTime(async ({ start, retry }) => {
    await using dure = start().dure
    const undo = () => Promise.reject(new Error('the hotel is closed'))
    const trip = dure.saga(
      'trip',
      async (steps, guest: number) => {
        await steps.step('room', () => guest, { undo })
        if (guest < 0) throw new Error('no flight')
        return guest
      },
      undoAlways,
    )
    await using _working = await trip.work({ concurrency: 20 })
    const book = (guest: number) => trip.start(guest, { id: `${guest}` })
    // Start the failing sagas first, and more of them than the worker has concurrency slots.
    const broken = await times(30, (i) => book(-1 - i))
    const healthy = await times(1_000, book)
    for (const [guest, run] of healthy.entries()) expect(await run.result()).toBe(guest)
    for (const run of broken) {
      await retry(async () =>
        expect(await run.state()).toMatchObject({
          waitsFor: ['undo room'],
          steps: [{ error: 'the hotel is closed' }],
        }),
      )
    }
  }))

test('a saga has up to 10,000 steps, resumes after them, and is compensated when it calls more', () =>
  inVirtualTime(async ({ start, retry }) => {
    await using dure = start().dure
    let calls = 0
    const count = dure.saga(
      'count',
      async (steps) => {
        for (let row = 0; row < 99; row++) await times(101, (i) => steps.step(`${row} ${i}`, () => calls++))
        await steps.receive('go on')
        await steps.step('one too many', () => calls++)
      },
      undoAlways,
    )
    await using _working = await count.work()
    const run = await count.start(undefined, { id: 'a' })
    await retry(() => expect(calls).toBe(9_999), { withinMs: 200_000 })
    await retry(async () => expect((await run.state())?.waitsFor).toEqual(['go on']))
    await run.send('go on')
    await expect(run.result()).rejects.toThrow('more than 10000 steps')
    expect(calls).toBe(9_999)
  }))
