import { expect, test } from 'vitest'
import { inVirtualTime } from '../../../src/blocks/core/testing/in-virtual-time.ts'
import type { Step, Steps } from '../../../src/entries/index.ts'
import { testDure } from '../../../src/entries/testing.ts'

class Declined extends Error {}

test('a wait that fails beside a step that a shutdown interrupted is not taken for changed code', () =>
  inVirtualTime(async ({ start, eventually }) => {
    const held: unknown[] = []
    let attempts = 0
    const pack = ({ signal }: Step) =>
      new Promise((_, reject) => {
        attempts++
        signal.addEventListener('abort', () => reject(signal.reason))
      })
    const order = (steps: Steps) =>
      Promise.all([
        steps.receive('answer').then(() => Promise.reject(new Declined())),
        steps.step('pack', pack),
      ])
    const first = start().dure
    await first.saga('order', order, { undoOn: [Declined] }).work()
    await first.saga('order', order, { undoOn: [Declined] }).start(undefined, { id: 'a' })
    await eventually(async () => attempts, 1)
    await first.close({ timeoutMs: 100 })

    const saga = start().dure.saga('order', order, { undoOn: [Declined] })
    await using _working = await saga.work({ onTrouble: ({ kind }) => void held.push(kind) })
    await eventually(async () => attempts, 2)
    await saga.get('a').send('answer', null)
    await expect(saga.get('a').result({ waitMs: 5_000 })).rejects.toMatchObject({ code: 'undone' })
    expect(held).toEqual(['handler-error'])
  }))

test('a run that is suspended for less than a millisecond is not replayed until its time', async () => {
  await using dure = await testDure()
  let replays = 0
  const saga = dure.saga('pause', async (steps) => {
    if (++replays < 10) await steps.sleep('no time', 0)
  })
  await saga.work({ replayEachStep: true })
  await dure.advance(0.5)
  const run = await saga.start(undefined, { id: 'a' })
  await dure.advance(10)
  expect((await run.state())?.state).toBe('done')
  expect(replays).toBeLessThan(5)
})

test('a run is suspended when a short sleep has ended and a long wait remains', async () => {
  await using dure = await testDure()
  let replays = 0
  const saga = dure.saga('approval', async (steps) => {
    replays++
    await Promise.all([steps.sleep('a moment', 2_000), steps.receive('approved')])
  })
  await saga.work()
  const run = await saga.start(undefined, { id: 'a' })
  await dure.advance(600_000)
  expect(await run.state()).toMatchObject({ state: 'waiting', waitsFor: ['approved'] })
  await run.send('approved', null)
  await dure.advance(1_000)
  expect([(await run.state())?.state, replays]).toEqual(['done', 2])
})
