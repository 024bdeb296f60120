import { expect, test } from 'vitest'
import type { Step, Steps } from '../../../src/entries/index.ts'
import { fail, MINUTE } from '../jobs/helpers.ts'
import { type Body, releases, stateOf } from './releases.ts'

/** A saga that runs `body` and then fails. `restartTwice` lets it fail once more, and then complete. */
async function failing() {
  const { dure, deploy, logged } = await releases()
  const points = dure.keyspace<number>('points')
  let isSoldOut = true
  const start = async (body: Body) => {
    const saga = await deploy(async (steps, input) => {
      const result = await body(steps, input)
      return isSoldOut ? fail('sold out') : result
    })
    const run = await saga.start(0, { id: 'a' })
    await dure.advance(MINUTE)
    const restartTwice = async () => {
      for (const isLast of [false, true]) {
        isSoldOut = !isLast
        expect(await saga.retryMany({ state: 'undone' })).toBe(1)
        await dure.advance(MINUTE)
      }
      return run.result({ waitMs: 0 })
    }
    return { saga, run, restartTwice }
  }
  const credit = (step: Step, result?: unknown) =>
    dure.transact(async (tx) => {
      tx.put(points, 'a', ((await tx.get(points, 'a')).value ?? 0) + 100)
      tx.confirm(step, { result })
    })
  return { dure, logged, start, credit, total: async () => (await points.get('a')).value }
}

test('a confirmed step runs again only if it was compensated', async () => {
  const { start, credit, total } = await failing()
  const { restartTwice } = await start(async (steps) => {
    await steps.step('compensated', (step) => credit(step), { undo() {} })
    return steps.step('kept', (step) => credit(step, 'receipt'))
  })
  expect([await restartTwice(), await total()]).toEqual(['receipt', 400])
})

test('a confirmed step stays kept through a generation that does not reach it', async () => {
  const { start, credit, total } = await failing()
  let checks = 0
  const { restartTwice } = await start(async (steps) => {
    await steps.step('check', () => ++checks !== 2 || fail('504'), { attempts: 1 })
    await steps.step('points', (step) => credit(step))
  })
  await restartTwice()
  expect([checks, await total()]).toEqual([3, 100])
})

test('children and grandchildren keep what was not compensated, and renew the other keys', async () => {
  const { dure, start, credit, total } = await failing()
  const [charges, rooms] = [new Set<string>(), new Set<string>()]
  const pay = async (steps: Steps) => {
    await steps.step('charge', ({ key }) => void charges.add(key))
    await steps.step('room', ({ key }) => void rooms.add(key), { undo() {} })
    await steps.step('points', (step) => credit(step))
  }
  const inner = dure.saga('inner', pay)
  const outer = dure.saga('outer', (steps) => pay(steps).then(() => steps.call('in', inner, undefined)))
  await Promise.all([inner.work(), outer.work()])
  await (await start((steps) => steps.call('out', outer, undefined))).restartTwice()
  expect([[...charges], rooms.size, await total()]).toEqual([
    ['outer/a/out/charge', 'inner/a/out/in/charge'],
    6,
    200,
  ])
})

test.for([
  { what: 'no undo', undo: undefined, isChanged: false, ids: 2, warnings: 0 },
  { what: 'an undo', undo() {}, isChanged: false, ids: 6, warnings: 0 },
  { what: 'other inputs', undo: undefined, isChanged: true, ids: 6, warnings: 2 },
])(
  'a fan-out with $what uses $ids job ids in three generations',
  async ({ undo, isChanged, ids, warnings }) => {
    const { dure, start, logged } = await failing()
    const seen: string[] = []
    const payouts = dure.queue<number, number>('payouts')
    await payouts.work(({ id }) => seen.push(id))
    const { restartTwice } = await start(async (steps) => {
      const first = await steps.step('list', () => (isChanged ? seen.length : 0))
      return steps.jobs('pay', payouts, [first, 1], undo && { undo })
    })
    expect(((await restartTwice()) as number[]).sort()).toEqual([5, 6])
    expect([new Set(seen).size, logged('restart-repeats').length]).toEqual([ids, warnings])
  },
)

test.for([
  ['confirmed jobs', 'its jobs were confirmed'],
  ['confirmed jobs with results', 'its jobs were confirmed'],
  ['a removed child', 'its child was removed'],
  ['a child with generations', 'its child has continued as new'],
  ['a large result', 'its record is too large to keep'],
] as const)('with %s, a bulk restart passes over the run, and a single one warns', async ([what, why]) => {
  const { dure, start, logged, credit } = await failing()
  const payouts = dure.queue<number>('payouts')
  await payouts.work((job) =>
    dure.transact(async (tx) =>
      what === 'confirmed jobs' ? tx.confirm(job) : tx.confirm(job, { result: 1 }),
    ),
  )
  const keepMs = what === 'a removed child' ? 1_000 : 60 * MINUTE
  const child = dure.saga('child', (steps, left: number) => left > 0 && steps.continueAsNew(left - 1), {
    keepMs,
  })
  await child.work()
  const { saga, run } = await start((steps) => {
    if (what.includes('jobs')) return steps.jobs('pay', payouts, [1])
    if (what.includes('child')) return steps.call('pay', child, Number(what.includes('generations')))
    return steps.step('pay', (step) => credit(step, 'x'.repeat(300_000)))
  })
  const message = `may repeat uncompensated effects of pay (${why})`
  await expect(saga.retryMany({ state: 'undone' })).rejects.toThrow(message)
  expect([await stateOf(run), logged('restart-repeats')]).toEqual(['undone', []])
  expect(await run.restart()).toBe(true)
  expect(JSON.stringify(logged('restart-repeats'))).toContain(message)
})
