import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { text, utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import { testDure } from '../../proof/test-dure/test-dure.ts'
import { inVirtualTime, type Processes, slowSchema } from '../core/testing/in-virtual-time.ts'
import { recordingLogger } from '../core/testing/recording-logger.ts'
import type { Steps } from './steps.ts'
import { logRange } from './storage/saga-rows.ts'
import { undoAlways } from './testing/undo-always.ts'

const DAY_MS = 24 * 3_600_000

/**
 * Starts an order saga that runs its `reserve` step inside the wrapper `around`, and is then suspended until the
 * message `paid` arrives.
 */
async function suspended(
  { start, sleep }: Processes,
  around: (reserve: () => Promise<unknown>, dure: ReturnType<typeof start>['dure'], steps: Steps) => unknown,
) {
  const logger = recordingLogger()
  const { dure } = start({ logger })
  const calls: string[] = []
  const saga = dure.saga(
    'order',
    async (steps) => {
      const reserve = () =>
        steps.step('reserve', () => calls.push('reserve'), { undo: () => calls.push('release') })
      if ((await around(reserve, dure, steps)) !== 1) return 'diverged'
      await steps.receive('paid')
      return 'done'
    },
    undoAlways,
  )
  await saga.work()
  const run = await saga.start(undefined, { id: 'a' })
  await sleep(1_000)
  return { dure, run, calls, logger }
}

const locked: Readonly<Record<string, Parameters<typeof suspended>[1]>> = {
  'is not caught': (reserve, dure) => dure.lock('tenant', reserve, { waitMs: 1_000 }),
  'is caught': (reserve, dure) => dure.lock('tenant', reserve, { waitMs: 0 }).catch(() => 'busy'),
  'is thrown in a branch': async (reserve, dure, steps) => {
    const reserved = () => dure.lock('tenant', reserve, { waitMs: 1_000 })
    return (await steps.race('race', { reserved, late: () => steps.sleep('deadline', DAY_MS) })).value
  },
}

test.for(Object.keys(locked))('a lock that is busy on replay delays the saga if its error %s', (name) =>
  inVirtualTime(async (processes) => {
    const { dure, run, calls, logger } = await suspended(processes, locked[name]!)
    await dure.lock('tenant', () => run.send('paid').then(() => processes.sleep(60_000)))
    expect(await run.result({ waitMs: 70_000 })).toBe('done')
    expect(calls).toEqual(['reserve'])
    expect(new Set(logger.events())).toEqual(new Set(['replay-retrying']))
  }),
)

test.for([0, 1_000, undefined])('a busy lock delays the compensations (waitMs: %s)', (waitMs) =>
  inVirtualTime(async (processes) => {
    const { dure, run, calls } = await suspended(processes, (reserve, dure) =>
      dure.lock('tenant', reserve, { waitMs }),
    )
    await dure.lock('tenant', () => run.cancel().then(() => processes.sleep(30_000)))
    await expect(run.result({ waitMs: 70_000 })).rejects.toMatchObject({ code: 'undone' })
    expect(calls).toEqual(['reserve', 'release'])
  }),
)

test('a replay that keeps failing with a transient error is stuck after a day, not counting a pause, and completes when it is retried', async () => {
  await using dure = await testDure({ logger: recordingLogger(), realWaitMs: 0 })
  let error: unknown
  const saga = dure.saga('order', async (steps) => {
    if (error) throw error
    await steps.step('reserve', () => 1)
    await steps.receive('paid')
    return 'done'
  })
  await saga.work()
  const run = await saga.start(undefined, { id: 'a' })
  await dure.advance(DAY_MS)
  error = new Error('no settings', { cause: new DureError('unavailable', 'no quorum') })
  await run.send('paid')
  await dure.advance(100_000)
  await saga.pause()
  await dure.advance(2 * DAY_MS)
  await saga.resume()
  await dure.advance(0.9 * DAY_MS)
  expect(await run.state()).toMatchObject({ state: 'waiting', waitsFor: ['replay reserve'] })
  await dure.advance(0.1 * DAY_MS)
  expect(await run.state()).toMatchObject({ state: 'stuck' })
  error = undefined
  await run.retry()
  await dure.advance(1_000)
  expect(await run.result()).toBe('done')
})

test.for([2, Number.POSITIVE_INFINITY])(
  'any other error of a replay has five attempts (failures: %d)',
  (count) =>
    inVirtualTime(async (processes) => {
      let failures = 0
      const { run } = await suspended(processes, (reserve) =>
        failures-- > 0 ? Promise.reject(new Error('socket hang up')) : reserve(),
      )
      failures = count
      await run.send('paid')
      await processes.sleep(20_000)
      const error =
        'the replay failed before it reached the step reserve, which this saga has begun: socket hang up'
      expect(await run.state()).toMatchObject(count === 2 ? { state: 'done' } : { state: 'stuck', error })
    }),
)

test('a lock that is busy the first time fails the saga', () =>
  inVirtualTime(async (processes) => {
    const { dure, run } = await suspended(processes, async (reserve, dure, steps) => {
      await reserve()
      await steps.receive('go')
      return dure.lock('tenant', () => 1, { waitMs: 0 })
    })
    await dure.lock('tenant', async () => {
      await run.send('go')
      await expect(run.result({ waitMs: 500 })).rejects.toMatchObject({ code: 'undone' })
    })
  }))

type Chains = readonly (readonly (readonly [kind: 'fail' | 'schema' | 'sleep' | 'step', delayMs: number])[])[]

/** The order in which parallel chains of steps settle: in the first run, and on replay. */
async function ordersOf(chains: Chains, hasRanks = true): Promise<readonly unknown[]> {
  let orders: readonly unknown[] = []
  await inVirtualTime(async ({ start, sleep }) => {
    const { dure } = start()
    const saga = dure.saga('quotes', async (steps) => {
      const settled: string[] = []
      const run = async (chain: Chains[number], at: number) => {
        for (const [i, [kind, delayMs]] of chain.entries()) {
          const name = `${at}.${i}`
          const handler = () => sleep(delayMs).then(() => kind === 'fail' && Promise.reject(new Error('no')))
          const options = { attempts: 1, ...(kind === 'schema' && { schema: slowSchema(sleep) }) }
          await Promise.allSettled([
            kind === 'sleep' ? steps.sleep(name, delayMs) : steps.step(name, handler, options),
          ])
          settled.push(name)
        }
      }
      await Promise.all(chains.map(run))
      const first = await steps.step('first', () => settled)
      await steps.receive('go')
      return [first, settled]
    })
    await using _working = await saga.work()
    const run = await saga.start(undefined, { id: 'a' })
    await sleep(10_000)
    for await (const { key, value } of hasRanks ? [] : dure.store.range(logRange('quotes', 'a'))) {
      const stripped = utf8(text(value).replace(/,"rank":[\d.]+/, ''))
      await dure.store.commit({ operations: [{ kind: 'put', key, value: stripped }] })
    }
    await run.send('go')
    orders = await run.result()
  })
  return orders
}

test('parallel steps settle in the same order on replay', () =>
  fc.assert(
    fc.property(
      fc.array(
        fc.array(
          fc.tuple(fc.constantFrom('fail', 'schema', 'sleep', 'step'), fc.constantFrom(0, 1, 2, 5, 50)),
          {
            minLength: 1,
            maxLength: 3,
          },
        ),
        { minLength: 2, maxLength: 4 },
      ),
      async (chains) => {
        const [first, again] = await ordersOf(chains)
        expect(again).toEqual(first)
      },
    ),
    { seed: 1, numRuns: 40 },
  ))

test('a retry that is due runs after a replay of parallel steps', () =>
  inVirtualTime(async ({ start }) => {
    const saga = start().dure.saga('trip', async (steps) => {
      await Promise.all([steps.step('seat', () => 1), steps.sleep('pause', 200)])
      return steps.step('pay', ({ attempt }) => (attempt === 1 ? Promise.reject(new Error('503')) : attempt))
    })
    await using _working = await saga.work()
    expect(await (await saga.start(undefined, { id: 'a' })).result({ waitMs: 5_000 })).toBe(2)
  }))

test('steps that were stored without a rank settle in the order of their ends', async () => {
  const order = ['1.0', '2.0', '0.0']
  expect(await ordersOf([[['step', 400]], [['step', 50]], [['sleep', 200]]], false)).toEqual([order, order])
})
