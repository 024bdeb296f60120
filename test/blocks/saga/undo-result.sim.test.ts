import { expect, expectTypeOf, test } from 'vitest'
import * as z from 'zod'
import { recordingLogger } from '../../../src/blocks/core/testing/recording-logger.ts'
import type { JobsOptions, Step, StepOptions, Steps } from '../../../src/entries/index.ts'
import { type TestDure, testDure } from '../../../src/entries/testing.ts'

const HOUR = 3_600_000
const open = () => testDure({ logger: recordingLogger() })
const decline = (): never => {
  throw new Error('declined')
}

/** Runs a saga to its end, and then cancels it, so that its compensations come from a replay. */
async function compensate(dure: TestDure, body: (steps: Steps) => unknown): Promise<void> {
  const saga = dure.saga('s', body)
  await saga.work()
  const run = await saga.start(null, { id: 'a' })
  await dure.advance(HOUR)
  await run.cancel()
  await dure.advance(HOUR)
  expect(await run.state()).toMatchObject({ state: 'undone' })
}

test('an undo gets the decoded result of a completed step, and undefined for a failed one', async () => {
  await using dure = await open()
  const seen: unknown[] = []
  await compensate(dure, async (steps) => {
    await steps.step('date', () => new Date(5), {
      undo: ({ result }) => {
        expectTypeOf(result).toEqualTypeOf<Date | undefined>()
        seen.push(result)
      },
      schema: z.coerce.date(),
    })
    await steps.step('fail', decline, { attempts: 1, undo: ({ result }) => seen.push(result) })
  })
  expect(seen).toEqual([undefined, new Date(5)])
})

test.each([true, false])('an undo can tell whether a confirmation has committed (%s)', async (commits) => {
  await using dure = await open()
  const balances = dure.keyspace<number>('balances')
  await balances.put('ann', 10)
  await compensate(dure, (steps) =>
    steps.step(
      'debit',
      (step) =>
        dure.transact(async (tx) => {
          tx.put(balances, 'ann', (await tx.get(balances, 'ann')).value! - 5)
          tx.confirm(step, { result: 5 })
          return commits ? 5 : decline()
        }),
      {
        undo: (step) =>
          dure.transact(async (tx) => {
            tx.put(balances, 'ann', (await tx.get(balances, 'ann')).value! + (step.result ?? 0))
            tx.confirm(step)
          }),
      },
    ),
  )
  expect((await balances.get('ann')).value).toBe(10)
})

test.each([[[]], [[1, 2]], [[600_000, 600_000]]])(
  'the undo of jobs of the sizes %j gets their results',
  async (sizes: number[]) => {
    await using dure = await open()
    const queue = dure.queue<number, string>('q')
    await queue.work(({ data }) => 'x'.repeat(data))
    const seen: unknown[] = []
    await compensate(dure, async (steps) => {
      await steps.jobs('all', queue, sizes, {
        undo: ({ result }) => seen.push(result?.map(({ length }) => length)),
      })
      await steps.jobs('settled', queue, [1], {
        allSettled: true,
        undo: ({ result }) => seen.push(result?.map(({ status }) => status)),
      })
    })
    expect(seen).toEqual([['fulfilled'], sizes])
  },
)

test('a result that its schema no longer accepts fails only an undo that reads it', async () => {
  await using dure = await open()
  let isStrict = false
  const schema = z.number().refine(() => !isStrict)
  const errors: unknown[] = []
  await compensate(dure, async (steps) => {
    const undo: StepOptions['undo'] = (step) =>
      Promise.resolve()
        .then(() => step.result)
        .catch((error) => errors.push(error))
    await steps.step('a', () => 1, { schema, undo })
    await steps.step('b', decline, { attempts: 1, undo: () => (isStrict = true) })
  })
  expect(errors).toMatchObject([{ code: 'corrupt' }])
})

test('an undo does not change the inferred type of its step', () => {
  expectTypeOf<StepOptions<number>>().toExtend<StepOptions>()
  expectTypeOf(async (steps: Steps, dure: TestDure, options: JobsOptions & { allSettled?: false }) => {
    const typed = await steps.step('a', ({ attempt }) => attempt, { undo: (step: Step) => step.key })
    const later: number = await steps.step('b', async ({ attempt }) => attempt, {
      undo: ({ key }) => key + later,
    })
    const own = await steps.step('c', async () => ({ id: 1 }), { undo: ({ result }) => result?.id })
    const literal: { is: 'x' | 'y' } = await steps.step('d', async () => ({ is: 'x' }), {
      undo: ({ key }) => key,
    })
    const jobs = await steps.jobs('e', dure.queue<number, string>('q'), [1], options)
    return [typed, own, literal, jobs] as const
  }).returns.resolves.toExtend<readonly [number, { id: number }, object, string[]]>()
})
