import { expect, test } from 'vitest'
import * as z from 'zod'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'
import type { Steps } from './steps.ts'

test.each([1, 300])('each generation of %i steps has an empty journal and its own step keys', (count) =>
  inVirtualTime(async ({ start }) => {
    const keys = new Set<string>()
    const saga = start().dure.saga('loop', async (steps, round: number) => {
      for (let i = 0; i < (round < 2 ? count : 1); i++)
        await steps.step(`s${i}`, ({ key }) => void keys.add(key))
      return round < 2 ? steps.continueAsNew(round + 1) : 'end'
    })
    await using _worker = await saga.work({ replayEachStep: count === 1 })
    const run = await saga.start(0, { id: 'a' })
    expect(await run.result()).toBe('end')
    expect(keys.size).toBe(2 * count + 1)
    expect([...keys].filter((key) => key.endsWith('/s0'))).toEqual([
      'loop/a/s0',
      'loop#1/a/s0',
      'loop#2/a/s0',
    ])
    expect(await run.state()).toMatchObject({ generation: 2, steps: [{ name: 's0' }] })
  }),
)

test('unread messages move along in order, including one that a losing branch received', () =>
  inVirtualTime(async ({ start }) => {
    const saga = start().dure.saga('inbox', async (steps, isFirst: boolean) => {
      if (!isFirst)
        return [await steps.receive('1', { sentAs: 'n' }), await steps.receive('2', { sentAs: 'n' })]
      await steps.race('race', {
        loser: () => steps.receive('n').then(() => steps.receive('never')),
        winner: () => steps.sleep('wait', 1_000),
      })
      return steps.continueAsNew(false)
    })
    const run = await saga.start(true, { id: 'a' })
    for (const n of [1, 2]) await run.send('n', n)
    await using _worker = await saga.work()
    expect(await run.result()).toEqual([1, 2])
  }))

test('a child of an earlier generation does not end the step of the same name', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    const child = dure.saga('child', (steps, ms: number) => steps.sleep('work', ms).then(() => ms))
    const saga = dure.saga('parent', async (steps, ms: number) => {
      const called = steps.call('child', child, ms)
      if (ms === 5_000) return called
      await steps.sleep('a moment', 100)
      return steps.continueAsNew(5_000)
    })
    await using _children = await child.work()
    await using _worker = await saga.work()
    expect(await (await saga.start(1_000, { id: 'a' })).result()).toBe(5_000)
  }))

test('a cancellation compensates only the current generation', () =>
  inVirtualTime(async ({ start, eventually }) => {
    const undone: number[] = []
    const saga = start().dure.saga('plan', async (steps, month: number) => {
      await steps.step('charge', () => 1, { undo: () => undone.push(month) })
      if (month === 3) await steps.receive('never')
      return steps.continueAsNew(month + 1)
    })
    await using _worker = await saga.work()
    const run = await saga.start(1, { id: 'a' })
    await eventually(async () => (await run.state())?.waitsFor, ['never'])
    await run.cancel()
    await expect(run.result()).rejects.toMatchObject({ code: 'undone' })
    expect(undone).toEqual([3])
  }))

test.each<[RegExp, (steps: Steps) => Promise<unknown>]>([
  [/expected number/, (steps) => steps.continueAsNew('one')],
  [/inside the step outer/, (steps) => steps.step('outer', () => steps.continueAsNew(1), { attempts: 1 })],
  [/inside the race first/, (steps) => steps.race('first', { only: () => steps.continueAsNew(1) })],
])('an invalid call throws %s and keeps the journal', (message, call) =>
  inVirtualTime(async ({ start }) => {
    const saga = start().dure.saga('bad', (steps) => call(steps).catch((error: Error) => error.message), {
      schema: z.number(),
    })
    await using _worker = await saga.work()
    const run = await saga.start(0, { id: 'a' })
    expect(await run.result()).toMatch(message)
    expect(await run.state()).not.toHaveProperty('generation')
  }),
)
