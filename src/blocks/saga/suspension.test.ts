import { expect, test } from 'vitest'
import type { Dure } from '../../app/dure.ts'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'
import { recordingLogger } from '../core/testing/recording-logger.ts'
import type { Step, Steps } from './steps.ts'
import { undoAlways } from './testing/undo-always.ts'

const HOUR_MS = 3_600_000
const failsOnce = ({ attempt }: Step): number => {
  if (attempt === 1) throw new Error('503')
  return attempt
}
const isFree = (dure: Dure) => dure.lock('account', () => true, { waitMs: 1_000 }).catch(() => false)

test('arguments that are computed from the time are not validated again on replay', () =>
  inVirtualTime(async ({ start, runtime: { clock } }) => {
    const saga = start().dure.saga('visit', async (steps, atMs: number) => {
      await steps.step('book', () => 1, { timeoutMs: atMs - clock.wallMs() - 1 })
      await steps.receive('note', { waitMs: atMs - clock.wallMs() - 2_000 }).catch((error) => {
        if (error.code !== 'not-acquired') throw error
      })
      await steps.sleep('until the visit', atMs - clock.wallMs() - 1)
      await steps.sleepUntil('past', 0)
      await steps.sleepUntil('an hour', new Date(atMs + 5_000))
      return clock.wallMs() - atMs
    })
    await using _working = await saga.work()
    const run = await saga.start(clock.wallMs() + 5_000, { id: 'a' })
    expect(await run.result()).toBeCloseTo(5_000, -3)
  }))

test('skip ends a sleep, and is false for one that has ended', () =>
  inVirtualTime(async ({ start, eventually }) => {
    const saga = start().dure.saga('onboarding', async (steps) => {
      await steps.sleep('short', 100)
      await steps.sleep('long', 72 * HOUR_MS)
      await steps.race('race', {
        never: () => steps.receive('never'),
        late: () => steps.sleep('longer', 99 * HOUR_MS),
      })
    })
    await using _working = await saga.work()
    const run = await saga.start(undefined, { id: 'a' })
    await eventually(async () => (await run.state())?.waitsFor, ['long'])
    expect([await run.skip('short'), await run.skip('long')]).toEqual([false, true])
    await eventually(async () => (await run.state())?.waitsFor, ['never', 'longer'])
    expect(await run.skip('longer')).toBe(true)
    await run.result({ waitMs: 1_000 })
  }))

test('a lock around steps is held through retries and short sleeps', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    const calls: string[] = []
    const saga = dure.saga('pay', async (steps) => {
      const reminder = steps.sleep('reminder', 20_000)
      await dure.lock('account', async () => {
        await steps.step('read', () => calls.push(steps.id))
        await steps.step('charge', failsOnce)
        await steps.sleep('pause', 500)
        await steps.step('write', () => calls.push(steps.id))
      })
      await reminder
    })
    await using _working = await saga.work()
    await Promise.all(
      ['a', 'b'].map(async (id) => (await saga.start(undefined, { id })).result({ waitMs: 30_000 })),
    )
    expect(calls).toEqual(['a', 'a', 'b', 'b'])
    expect(await isFree(dure)).toBe(true)
  }))

test('a long wait inside a lock is refused, and the lock is released', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    const saga = dure.saga(
      'pay',
      (steps) => dure.lock('account', () => steps.receive('approval')),
      undoAlways,
    )
    await using _working = await saga.work()
    await expect((await saga.start(undefined, { id: 'a' })).result()).rejects.toThrow(
      /step approval may wait .* inside dure.lock/,
    )
    expect(await isFree(dure)).toBe(true)
  }))

test.for(['cancel', 'dispose', 'lose'] as const)('a lock around a waiting step is released: %s', (how) =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure } = start()
    const saga = dure.saga('pay', async (steps) => {
      const undo = () => dure.lock('account', () => {})
      const locked = () =>
        dure.lock('account', () =>
          steps.step('a', () => 1, { undo }).then(() => steps.sleep('pause', 50_000)),
        )
      await steps.race('race', { locked, stopped: () => steps.receive('stop') })
      await steps.receive('end')
    })
    await using working = await saga.work()
    const run = await saga.start(undefined, { id: 'a' })
    await sleep(100)
    expect(await isFree(dure)).toBe(false)
    await {
      cancel: () => run.cancel(),
      dispose: () => working[Symbol.asyncDispose](),
      lose: () => run.send('stop'),
    }[how]()
    expect(await isFree(dure)).toBe(true)
    if (how === 'dispose') return
    await run.cancel()
    await expect(run.result({ waitMs: 5_000 })).rejects.toMatchObject({ code: 'undone' })
    expect(await isFree(dure)).toBe(true)
  }),
)

test('finally does not run on suspension; on cancellation it runs before the compensations, and cannot begin a step', () =>
  inVirtualTime(async ({ start, eventually }) => {
    const logger = recordingLogger()
    const calls: string[] = []
    const saga = start({ logger }).dure.saga('trip', async (steps) => {
      await steps.step('room', () => 1, { undo: () => calls.push('undo') })
      void (async () => steps.sleep('reminder', HOUR_MS))()
      try {
        await steps.sleep('short', 100)
        await steps.receive('approval')
      } finally {
        calls.push('finally')
        await steps.step('cleanup', () => calls.push('cleanup'))
      }
    })
    await using _working = await saga.work()
    const run = await saga.start(undefined, { id: 'a' })
    await eventually(async () => (await run.state())?.waitsFor, ['reminder', 'approval'])
    expect(calls).toEqual([])
    await run.cancel('no time')
    await expect(run.result()).rejects.toThrow('undone: no time')
    expect(calls).toEqual(['finally', 'undo'])
    expect(logger.entries).toMatchObject([{ event: 'step-refused', step: 'cleanup' }])
  }))

test('a function that catches every error in a loop can be cancelled', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const saga = start().dure.saga('poll', async (steps) => {
      for (let i = 0; ; i++) await steps.receive(`next ${i}`).catch(() => {})
    })
    await using _working = await saga.work()
    const run = await saga.start(undefined, { id: 'a' })
    await sleep(100)
    await run.cancel()
    await expect(run.result()).rejects.toMatchObject({ code: 'undone' })
  }))

// This test needs no assertion about unhandled rejections, because Vitest fails the run if one occurs.
test('a failed step may be awaited later, also through a helper function', () =>
  inVirtualTime(async ({ start }) => {
    const mail = (steps: Steps, name: string) =>
      steps.step(name, () => Promise.reject(new Error('no such address')), { attempts: 1 })
    const saga = start().dure.saga('order', async (steps) => {
      const pending = [
        mail(steps, 'a'),
        mail(steps, 'b').then(String),
        (async () => void (await mail(steps, 'c')))(),
      ]
      await steps.sleep('cool down', 2_000)
      await steps.sleep('again', 2_000)
      return Promise.all(pending.map((each) => each.catch((error) => error.code)))
    })
    await using _working = await saga.work()
    expect(await (await saga.start(undefined, { id: 'a' })).result()).toEqual(Array(3).fill('step-failed'))
  }))

test.for([false, true])(
  'a nested step runs once, also when its outer step is retried (replayEachStep: %s)',
  (replayEachStep) =>
    inVirtualTime(async ({ start }) => {
      const logger = recordingLogger()
      let calls = 0
      const saga = start({ logger }).dure.saga(
        'trip',
        async (steps, fails: boolean) => {
          const result = await steps.step('outer', async (step) => {
            const first = await steps.step('inner', () => ++calls, { undo() {} })
            return [first, await steps.step('second', failsOnce), failsOnce(step)]
          })
          await steps.sleep('pause', 90_000)
          if (fails) throw new Error('no flight')
          return result
        },
        undoAlways,
      )
      await using _working = await saga.work({ replayEachStep })
      expect(await (await saga.start(false, { id: 'a' })).result({ waitMs: 100_000 })).toEqual([1, 2, 2])
      expect(logger.events().filter((event) => event === 'nested-step')).toHaveLength(1)
      await expect((await saga.start(true, { id: 'b' })).result({ waitMs: 100_000 })).rejects.toThrow(
        /stuck \(the step inner is nested inside the step outer/,
      )
    }),
)

test('a compensation gets the timeout of its step, and cannot call steps', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const saga = start().dure.saga(
      'server',
      async (steps, isNested: boolean) => {
        const undo = () => (isNested ? steps.step('inner', () => 1) : sleep(32_000))
        await steps.step('create', () => 'vm-1', { timeoutMs: 120_000, undo })
        throw new Error('no address left')
      },
      undoAlways,
    )
    await using _working = await saga.work()
    const nested = await saga.start(true, { id: 'b' })
    await expect((await saga.start(false, { id: 'a' })).result({ waitMs: 33_000 })).rejects.toMatchObject({
      code: 'undone',
    })
    expect((await nested.state())?.steps[0]?.error).toMatch(/nested inside the undo of create/)
  }))
