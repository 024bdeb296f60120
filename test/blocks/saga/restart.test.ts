import { expect, test } from 'vitest'
import { undoAlways } from '../../../src/blocks/saga/testing/undo-always.ts'
import type { Job, RestartSagaOptions, Step, Steps } from '../../../src/entries/index.ts'
import { fail, MINUTE } from '../../support/virtual-dure.ts'
import { type Body, releases, stateOf } from './releases.ts'

/** A saga that runs `body` and then fails. `restartTwice` lets it fail once more, and then complete. */
async function failing() {
  const { dure, deploy, logged } = await releases(undoAlways)
  const points = dure.keyspace<number>('points')
  let isSoldOut = true
  const start = async (body: Body) => {
    const saga = await deploy(async (steps, input) => {
      const result = await body(steps, input)
      return isSoldOut ? fail('sold out') : result
    })
    const run = await saga.start(0, { id: 'a' })
    await dure.advance(MINUTE)
    const restartTwice = async (options?: RestartSagaOptions) => {
      for (const isLast of [false, true]) {
        isSoldOut = !isLast
        expect(await saga.retryMany({ state: 'undone', ...options })).toBe(1)
        await dure.advance(MINUTE)
      }
      return run.result({ waitMs: 0 })
    }
    const restart = async (options?: RestartSagaOptions) => {
      isSoldOut = false
      await run.restart(options)
      await dure.advance(MINUTE)
      return run.result({ waitMs: 0 })
    }
    return { saga, run, restart, restartTwice }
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
    await steps.step('check', () => ++checks !== 2 || fail('504'), { attempts: 1, undo() {} })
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
  { what: 'no undo', undo: undefined, ids: 2 },
  { what: 'an undo', undo() {}, ids: 6 },
])('a fan-out with $what uses $ids job ids in three generations', async ({ undo, ids }) => {
  const { dure, start } = await failing()
  const seen: string[] = []
  const payouts = dure.queue<number, number>('payouts')
  await payouts.work(({ id }) => seen.push(id))
  const { restartTwice } = await start((steps) => steps.jobs('pay', payouts, [0, 1], undo && { undo }))
  expect(((await restartTwice()) as number[]).sort()).toEqual([5, 6])
  expect(new Set(seen).size).toBe(ids)
})

test('a fan-out whose inputs have changed since the restart adds no jobs, unless repeat names it', async () => {
  const { dure, start } = await failing()
  const seen: string[] = []
  const payouts = dure.queue<number, number>('payouts')
  await payouts.work(({ id }) => seen.push(id))
  const { restart } = await start(async (steps) =>
    steps.jobs('pay', payouts, [await steps.step('list', () => seen.length)]),
  )
  await expect(restart()).rejects.toThrow('has other inputs than before the restart')
  expect(await restart({ repeat: ['pay'] })).toEqual([2])
})

test.for([
  ['a removed child', 'its child was removed'],
  ['a child with generations', 'its child has continued as new'],
  ['a large result', 'its record is too large to keep'],
] as const)('with %s, a restart is refused unless repeat names the step', async ([what, why]) => {
  const { dure, start, credit } = await failing()
  const keepMs = what === 'a removed child' ? 1_000 : 60 * MINUTE
  const child = dure.saga('child', (steps, left: number) => left > 0 && steps.continueAsNew(left - 1), {
    keepMs,
  })
  await child.work()
  const { saga, run } = await start((steps) => {
    if (what.includes('child')) return steps.call('pay', child, Number(what.includes('generations')))
    return steps.step('pay', (step) => credit(step, 'x'.repeat(300_000)))
  })
  const message = `may repeat uncompensated effects of pay (${why})`
  await expect(saga.retryMany({ state: 'undone' })).rejects.toThrow(message)
  await expect(run.restart()).rejects.toThrow(message)
  expect(await stateOf(run)).toBe('undone')
  expect(await run.restart({ repeat: ['pay'] })).toBe(true)
})

/** Starts a run whose fan-out confirms its jobs. Those with the data in `refused` fail in their first run. */
async function confirmedFanOut(refused: readonly number[] = []) {
  const app = await failing()
  const paid: number[] = []
  const failures = new Set(refused)
  const payouts = app.dure.queue<number, number>('payouts')
  await payouts.work(
    async (job) => {
      if (failures.delete(job.data)) fail('the bank is down')
      await app.dure.transact(async (tx) => tx.confirm(job, { result: 10 * job.data }))
      return paid.push(job.data)
    },
    { attempts: 1 },
  )
  return { ...app, paid, ...(await app.start((steps) => steps.jobs('pay', payouts, [1, 2, 3]))) }
}

test.for([[[]], [[3]]])('a bulk restart runs each confirmed job once, if %j failed', async ([refused]) => {
  const { restartTwice, paid } = await confirmedFanOut(refused)
  expect([await restartTwice(), paid]).toEqual([
    [10, 20, 30],
    [1, 2, 3],
  ])
})

test.for([
  { repeat: undefined, runs: 3 },
  { repeat: [], runs: 3 },
  { repeat: ['pay'], runs: 6 },
])('after a restart with repeat $repeat, confirmed jobs have run $runs times', async ({ repeat, runs }) => {
  const { restart, paid } = await confirmedFanOut()
  expect(await restart({ repeat })).toEqual([10, 20, 30])
  expect(paid.length).toBe(runs)
})

test.for([
  { repeat: undefined, points: 200, keys: 2, doubts: ['credit', 'charge', 'call/credit', 'call/charge'] },
  { repeat: [], points: 200, keys: 2 },
  { repeat: 'all', points: 400, keys: 4 },
  { repeat: ['credit'], points: 300, keys: 2 },
  { repeat: ['call'], points: 300, keys: 3 },
  { repeat: ['charge', 'call/credit'], points: 300, keys: 3 },
  { repeat: ['credt'], points: 200, keys: 2, doubts: ['credt'] },
] as const)('repeat $repeat chooses the steps that start afresh', async (row) => {
  const { dure, start, credit, total, logged } = await failing()
  const charges = new Set<string>()
  const pay = async (steps: Steps) => {
    await steps.step('room', () => {}, { undo() {} })
    await steps.race('first', { timer: () => steps.sleep('pause', 1), other: () => steps.receive('go') })
    await steps.step('credit', (step) => credit(step))
    await steps.step('charge', ({ key }) => void charges.add(key))
  }
  const child = dure.saga('child', pay)
  await child.work()
  const { restart } = await start((steps) => pay(steps).then(() => steps.call('call', child, undefined)))
  await restart({ repeat: row.repeat })
  expect([await total(), charges.size]).toEqual([row.points, row.keys])
  expect(logged('restart-in-doubt').map(({ steps }) => steps)).toEqual('doubts' in row ? [row.doubts] : [])
})

test('a repeated step finds out that its earlier refusal no longer holds', async () => {
  const { dure, start } = await failing()
  let stock = 0
  const { restart } = await start((steps) =>
    steps.step('take', (step) => dure.transact(async (tx) => tx.confirm(step, { result: stock > 0 }))),
  )
  stock = 5
  expect(await restart({ repeat: ['take'] })).toBe(true)
})

test('a bulk restart warns once, and with repeat restarts the runs that it would refuse', async () => {
  const { dure, start, credit, total, logged } = await failing()
  const { saga } = await start((steps, size) => steps.step('pay', (step) => credit(step, 'x'.repeat(size))))
  await saga.start(1, { id: 'b' })
  await saga.start(300_000, { id: 'c' })
  await dure.advance(MINUTE)
  await expect(saga.retryMany({ state: 'undone' })).rejects.toThrow('2 of 3 runs were retried')
  await dure.advance(MINUTE)
  expect(await saga.retryMany({ state: 'undone', repeat: ['pay'] })).toBe(3)
  await dure.advance(MINUTE)
  expect([await total(), logged('restart-in-doubt')]).toMatchObject([600, [{ steps: ['pay'] }]])
})

test('repeat is refused unless it is all or a list of names, and for a plain retry', async () => {
  const { saga, run } = await (await failing()).start(() => {})
  for (const repeat of ['pay', [1], true] as never[]) {
    await expect(run.restart({ repeat })).rejects.toThrow('an array of step names')
    await expect(saga.retryMany({ state: 'undone', repeat })).rejects.toThrow('an array of step names')
  }
  await expect(saga.retryMany({ state: 'stuck', repeat: 'all' })).rejects.toThrow('only with `from`')
})

test('a bulk restart does not repeat confirmed jobs if the inputs of their step have changed', async () => {
  const { dure, start } = await failing()
  const [payees, paid, payouts] = [['ada'], [] as string[], dure.queue<string, unknown>('payouts')]
  await payouts.work(async (job) => {
    await dure.transact(async (tx) => tx.confirm(job))
    paid.push(job.data)
  })
  const { saga, run, restart } = await start(async (steps) =>
    steps.jobs('pay', payouts, await steps.step('list', () => payees)),
  )
  payees.push('bo')
  await saga.retryMany({ state: 'undone' })
  await dure.advance(MINUTE)
  expect([paid, (await run.state())?.error]).toEqual([['ada'], expect.stringContaining('other inputs')])
  await restart({ repeat: ['pay'] })
  expect(paid).toEqual(['ada', 'ada', 'bo'])
})

test('a restart does not repeat a confirmed job that succeeded in a replay days before', async () => {
  const { dure, start } = await failing()
  const payouts = dure.queue<string, unknown>('payouts')
  let [isUp, paid] = [false, 0]
  const pay = async (job: Job<string>) => {
    if (!isUp) fail()
    await dure.transact(async (tx) => tx.confirm(job, { result: ++paid }))
    return paid
  }
  await payouts.work(pay, { attempts: 1 })
  const { restart } = await start((steps) => steps.jobs('pay', payouts, ['ada'], { allSettled: true }))
  isUp = true
  expect(await payouts.replayDeadLetters()).toBe(1)
  await dure.advance(2 * 24 * 60 * MINUTE)
  expect([await restart({ repeat: [] }), paid]).toEqual([[{ status: 'fulfilled', value: 1 }], 1])
})

test.for([
  { repeat: undefined, credited: 200, warned: ['own', 'bonus/credit'] },
  { repeat: ['bonus/credit'], credited: 300, warned: [] },
  { repeat: ['own', 'bonus'], credited: 400, warned: [] },
])(
  'repeat $repeat covers the steps that the last generation did not reach',
  async ({ repeat, ...expected }) => {
    const { dure, start, credit, total, logged } = await failing()
    const bonus = dure.saga('bonus', (steps) => steps.step('credit', (step) => credit(step)))
    await bonus.work()
    let failsEarly = false
    const { run, restart } = await start(async (steps) => {
      await steps.step('check', () => failsEarly && fail(), { attempts: 1, undo() {} })
      await steps.step('own', (step) => credit(step))
      await steps.call('bonus', bonus, null)
    })
    failsEarly = true
    await run.restart({ repeat: [] })
    await dure.advance(MINUTE)
    failsEarly = false
    await restart({ repeat })
    const warned = logged('restart-in-doubt').flatMap(({ steps }) => steps as string[])
    expect({ credited: await total(), warned }).toEqual(expected)
  },
)

test('a bulk restart refuses a run in which an undo may have reversed confirmed jobs', async () => {
  const { dure } = await releases(undoAlways)
  const [seats, holds] = [dure.keyspace('seats'), dure.queue<string>('holds')]
  await holds.work((job) =>
    dure.transact((tx) => {
      tx.put(seats, job.data, true)
      tx.confirm(job)
    }),
  )
  let isDown = true
  const saga = dure.saga(
    'booking',
    async (steps) => {
      await steps.step('cart', () => {}, { undo: () => seats.delete('a') })
      await steps.jobs('hold', holds, ['a'])
      if (isDown) throw new Error('the bank is down')
    },
    undoAlways,
  )
  await saga.work()
  await saga.start(null, { id: 'b-1' })
  await dure.advance(5_000)
  isDown = false
  await expect(saga.retryMany({ state: 'undone' })).rejects.toThrow('hold (its jobs were confirmed)')
  expect(await saga.retryMany({ state: 'undone', repeat: ['hold'] })).toBe(1)
  await dure.advance(5_000)
  expect((await seats.get('a')).value).toBe(true)
})
