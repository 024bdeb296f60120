import { expect, test } from 'vitest'
import type { Dure, Step, UndoStep } from '../../../src/entries/index.ts'
import { HOUR } from '../../support/virtual-dure.ts'
import { releases, stateOf } from './releases.ts'

class SoldOut extends Error {}

type Undo = (step: UndoStep<string[]>, world: { dure: Dure; held: Set<string> }) => unknown

/** The aborted call of a step reserves seat a. Its repetition reserves b and c, and then fails the run. */
async function compensated(undo: Undo, { isNested = false } = {}) {
  const { dure, deploy, logged } = await releases({ undoOn: [SoldOut] })
  const held = new Set<string>()
  const results: unknown[] = []
  let isDown = true
  const reserve = async ({ signal }: Step) => {
    for (const seat of ['a', 'b', 'c']) {
      if (signal.aborted) return [...held]
      if (!held.has(seat)) await dure.sleep(9_000)
      held.add(seat)
    }
    throw new SoldOut()
  }
  const notify = async () => {
    await dure.sleep(1_000)
    if (isDown) throw new Error('down')
  }
  const saga = await deploy((steps) => {
    const seats = () =>
      steps.step<string[]>('seats', reserve, {
        undo: (step) => {
          results.push(step.result)
          return undo(step, { dure, held })
        },
      })
    return Promise.all([
      isNested ? steps.step('outer', ({ signal }) => seats().then(() => signal.aborted)) : seats(),
      steps.step('mail', notify, { attempts: 1 }),
    ])
  })
  const run = await saga.start(0, { id: 'a' })
  await dure.advance(HOUR)
  isDown = false
  await run.retry()
  await dure.advance(HOUR)
  return { dure, state: await stateOf(run), held: [...held], results, logged }
}

const free: Undo = ({ result }, { held }) => {
  for (const seat of result ?? held) held.delete(seat)
}

test.for([false, true])('an undo also reverses a failed repetition, with isNested: %s', async (isNested) => {
  expect(await compensated(free, { isNested })).toMatchObject({
    state: 'undone',
    held: [],
    results: [['a'], undefined],
  })
})

test.for([
  { failing: 'first', failsAt: 1, results: [['a'], ['a'], undefined] },
  { failing: 'second', failsAt: 2, results: [['a'], undefined, undefined] },
])('if the $failing call of an undo fails, only that call is retried', async ({ failsAt, results }) => {
  let calls = 0
  const undo: Undo = (step, world) => {
    if (++calls === failsAt) throw new Error('down')
    free(step, world)
  }
  expect(await compensated(undo)).toMatchObject({ state: 'undone', held: [], results })
})

test.for([
  { by: 'tx.confirm', results: [['a']] },
  { by: 'tx.confirm before an error', results: [['a']] },
  { by: 'undoKey', results: [['a'], undefined] },
  { by: 'key', results: [['a'], undefined] },
] as const)('a refund that is deduplicated by $by happens once', async ({ by, results }) => {
  const refund: Undo = async (step, { dure }) => {
    const refunds = dure.keyspace<number>('refunds')
    const idempotencyKey = by === 'key' || by === 'undoKey' ? step[by] : undefined
    await dure.transact(
      async (tx) => {
        tx.put(refunds, 'count', ((await tx.get(refunds, 'count')).value ?? 0) + 1)
        if (idempotencyKey === undefined) tx.confirm(step)
      },
      { idempotencyKey },
    )
    if (by === 'tx.confirm before an error') throw new Error('down')
  }
  const { dure, ...ended } = await compensated(refund)
  expect(ended).toMatchObject({ state: 'undone', results })
  expect((await dure.keyspace<number>('refunds').get('count')).value).toBe(1)
})

test('a service that rejects the repeated undoKey does not keep the run from ending, and is logged', async () => {
  const seen = new Set<string>()
  const { logged, ...ended } = await compensated(({ undoKey }) => {
    if (seen.has(undoKey)) throw new Error('the key was used with other parameters')
    seen.add(undoKey)
  })
  expect(ended).toMatchObject({ state: 'undone', results: [['a'], undefined] })
  expect(logged('returned-after-abort').at(-1)).toMatchObject({
    err: { message: 'the key was used with other parameters' },
  })
})

test('a repetition that fails before the retried step returns is not taken for changed code', async () => {
  const { dure, deploy } = await releases({ undoOn: [] })
  const calls = { cutShort: 0, retried: 0 }
  const cutShort = async ({ signal }: Step) => {
    if (++calls.cutShort === 1) return dure.sleep(2_000).then(() => signal.aborted)
    if (calls.cutShort <= 3) throw new Error('down')
    return false
  }
  const retried = async () => {
    if (++calls.retried <= 3) throw new Error('down')
    await dure.sleep(1_000)
  }
  const options = { attempts: 2, backoffMs: 0 }
  const saga = await deploy((steps) =>
    Promise.all([steps.step('a', cutShort, options), steps.step('b', retried, options)]),
  )
  const run = await saga.start(0, { id: 'a' })
  for (const _ of [1, 2]) {
    await dure.advance(HOUR)
    expect(await run.state()).toMatchObject({ state: 'stuck', awaitsRepair: true })
    await run.retry()
  }
  await dure.advance(HOUR)
  expect(await stateOf(run)).toBe('done')
})
