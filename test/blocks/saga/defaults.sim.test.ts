import { describe, expect, test } from 'vitest'
import { inVirtualTime } from '../../../src/blocks/core/testing/in-virtual-time.ts'
import { recordingLogger } from '../../../src/blocks/core/testing/recording-logger.ts'
import type { SagaOptions, SagaRun, Step, Steps } from '../../../src/entries/index.ts'
import type { TestDure } from '../../../src/entries/testing.ts'
import { DAY, fail, HOUR, MINUTE, range, start } from '../../support/virtual-dure.ts'
import { stateOf } from './releases.ts'

class Declined extends Error {}

/** Starts the run `a` of a saga whose worker has one slot. */
async function started(body: (steps: Steps, dure: TestDure) => unknown, options?: SagaOptions) {
  const { dure, logged } = await start()
  const troubles: string[] = []
  const saga = dure.saga('order', (steps) => body(steps, dure), options)
  await saga.work({ concurrency: 1, onTrouble: ({ kind }) => void troubles.push(kind) })
  const health = async () => (await dure.health()).workers.find(({ kind }) => kind === 'saga')!
  return { dure, logged, troubles, saga, health, run: await saga.start(null, { id: 'a' }) }
}

/** A service that is down until `isUp` is set. `calls` has the time of each call. */
function service() {
  const state = {
    isUp: false,
    calls: [] as number[],
    call: (): string => (state.calls.push(Date.now()) && state.isUp ? 'ok' : fail('503')),
  }
  return state
}

/** Fails with a business error after a step that has this compensation. */
const refunding = (undo: (step: Step, dure: TestDure) => unknown) =>
  started(
    async (steps, dure) => {
      await steps.step('charge', () => {}, { attempts: 1, undo: (step) => undo(step, dure) })
      throw new Declined('sold out')
    },
    { undoOn: [Declined] },
  )

async function resultAfter(dure: TestDure, run: SagaRun, delayMs: number): Promise<unknown> {
  await dure.advance(delayMs)
  return run.result({ waitMs: 0 })
}

const untilAborted = ({ signal }: Step) => new Promise((end) => signal.addEventListener('abort', end))
const hoursOf = (times: readonly number[]): number => Math.round((times.at(-1)! - times[0]!) / HOUR)

describe('a saga is compensated only by a decision', () => {
  test.for([20_000, 22 * HOUR])(
    'an outage of %i ms neither refunds nor reaches a catch',
    async (outageMs) => {
      const carrier = service()
      let refunds = 0
      const { dure, run } = await started(async (steps) => {
        await steps.step('charge', () => {}, { undo: () => refunds++ })
        return steps.step('ship', carrier.call).catch(() => 'fallback')
      })
      await dure.advance(outageMs)
      carrier.isUp = true
      expect([await resultAfter(dure, run, 3 * HOUR), refunds]).toEqual(['ok', 0])
    },
  )

  test('a bug in the function leaves the run stuck, and a fix lets it finish by itself', async () => {
    let isFixed = false
    let refunds = 0
    const { dure, run, health } = await started(async (steps) => {
      await steps.step('charge', () => {}, { undo: () => refunds++ })
      if (!isFixed) throw new TypeError('a bug')
    })
    await dure.advance(HOUR)
    expect((await run.state())!.error).toMatch(
      /a bug .*a class of your own, and list that in the saga's undoOn/,
    )
    expect((await health()).state).toBe('degraded')
    isFixed = true
    await resultAfter(dure, run, 3 * HOUR)
    expect([refunds, (await health()).state]).toEqual([0, 'running'])
  })

  test('a pause does not use up the retries of a bug in the function', async () => {
    let isFixed = false
    const { dure, saga, run } = await started(() => (isFixed ? 'ok' : fail('a bug')))
    await dure.advance(10 * MINUTE)
    await saga.pause()
    await dure.advance(2 * DAY)
    await saga.resume()
    await dure.advance(HOUR)
    isFixed = true
    expect(await resultAfter(dure, run, HOUR)).toBe('ok')
  })

  test('the error of a stuck run names the class to list, during the retries and after them', async () => {
    const { dure, run } = await started((steps) =>
      steps.step('charge', () => Promise.reject(new Declined('no'))),
    )
    for (const ms of [HOUR, DAY]) {
      await dure.advance(ms)
      expect((await run.state())!.error).toContain("list its class in the saga's undoOn: [Declined]")
    }
  })

  test('an onError that returns nothing compensates nothing', async () => {
    const { dure, run } = await started(() => fail(), { onError: () => undefined })
    await dure.advance(MINUTE)
    expect(await stateOf(run)).toBe('stuck')
  })
})

describe('the retries of a step', () => {
  test('end 23 hours after the start of its first failed attempt, and the run waits for an operator', async () => {
    const starts: number[] = []
    const { dure, run } = await started((steps, dure) =>
      steps.step('ship', async ({ attempt }) => {
        starts.push(Date.now())
        if (attempt === 1) await dure.sleep(50 * MINUTE)
        fail()
      }),
    )
    await dure.advance(3 * DAY)
    expect(hoursOf(starts)).toBe(23)
    expect(await run.state()).toMatchObject({ state: 'stuck', awaitsRepair: true })
    expect(await run.state()).not.toHaveProperty('retryAtMs')
  })

  test.for([1_000, DAY])('are as many as its attempts, with a backoff of %i ms', async (backoffMs) => {
    const carrier = service()
    const { dure, run } = await started((steps) =>
      steps.step('ship', carrier.call, { attempts: 3, backoffMs }),
    )
    await dure.advance(4 * DAY)
    expect([carrier.calls.length, await stateOf(run)]).toEqual([3, 'stuck'])
    carrier.isUp = true
    await run.retry()
    expect(await resultAfter(dure, run, 3 * HOUR)).toBe('ok')
  })

  test.for(['throws', 'returns'])(
    'do not exceed its attempts if a bug of the function aborts it, and it %s',
    async (ending) => {
      let calls = 0
      const ship = async (step: Step): Promise<void> => {
        calls++
        await untilAborted(step)
        if (ending === 'throws') fail()
      }
      const { dure } = await started((steps) =>
        Promise.all([
          steps.step('ship', ship, { attempts: 3 }),
          steps.sleep('wait', 1_000).then(() => fail()),
        ]),
      )
      await dure.advance(DAY)
      expect(calls).toBe(1)
    },
  )

  test.for(['saga', 'key'])('do not count a pause of the %s', async (scope) => {
    const { dure } = await start()
    const carrier = service()
    const saga = dure.saga('order', (steps) => steps.step('ship', carrier.call))
    await saga.work()
    const run = await saga.start(null, { id: 'a', key: 'acme' })
    const target = scope === 'key' ? saga.key('acme') : saga
    await dure.advance(5_000)
    await target.pause()
    await dure.advance(2 * DAY)
    await target.resume()
    await dure.advance(HOUR)
    carrier.isUp = true
    expect(await resultAfter(dure, run, HOUR)).toBe('ok')
  })

  test('start again after a snooze, which is not shown as a failure', async () => {
    const blips = [1, 30]
    const { dure, run, health } = await started((steps) => {
      const poll = async (): Promise<void> => {
        const hours = (Date.now() - (await run.state())!.startedAtMs) / HOUR
        if (hours >= blips[0]!) fail(`502 at hour ${blips.shift()}`)
        if (hours < 40) throw new Declined('pending')
      }
      const onError = (error: unknown) => (error instanceof Declined ? { snoozeMs: 10 * MINUTE } : undefined)
      return steps.sleep('submit', 1_000).then(() => steps.step('poll', poll, { onError }))
    })
    await dure.advance(2 * HOUR + 5 * MINUTE)
    expect([(await run.state())!.error, (await health()).state]).toEqual([undefined, 'running'])
    await dure.advance(2 * DAY)
    expect([blips, await stateOf(run)]).toEqual([[], 'done'])
  })

  test('stay within a minute of each other inside a lock', async () => {
    const carrier = service()
    const { dure, run } = await started((steps, dure) =>
      dure.lock('carrier', () => steps.step('ship', carrier.call, { attempts: 50 })),
    )
    await dure.advance(20 * MINUTE)
    expect((await run.state())!.error).toMatch(/^the step ship has failed \d+ times/)
    carrier.isUp = true
    expect(await resultAfter(dure, run, 2 * MINUTE)).toBe('ok')
  })

  test('are those of the queue for steps.jobs, whose dead letters are not added again', async () => {
    const { dure } = await start()
    const carrier = service()
    const labels = dure.queue('labels')
    await labels.work(() => void carrier.call())
    const saga = dure.saga('order', (steps) => steps.jobs('print', labels, [1]))
    await saga.work()
    const run = await saga.start(null, { id: 'a' })
    await dure.advance(3 * DAY)
    expect([hoursOf(carrier.calls), await stateOf(run)]).toEqual([23, 'stuck'])
  })
})

describe('the retries of a compensation', () => {
  test('last for 23 hours whatever attempts its step has, and start again with an operator', async () => {
    const bank = service()
    const { dure, run } = await refunding(bank.call)
    await dure.advance(2 * DAY)
    expect([hoursOf(bank.calls), await stateOf(run)]).toEqual([23, 'stuck'])
    await run.retry()
    await dure.advance(HOUR)
    bank.isUp = true
    await expect(resultAfter(dure, run, HOUR)).rejects.toMatchObject({ code: 'undone' })
  })

  test('make the run stuck from the fifth failure, and go on by themselves', async () => {
    const bank = service()
    const { dure, saga, run, troubles } = await refunding(bank.call)
    while (bank.calls.length < 5) {
      expect(await stateOf(run)).not.toBe('stuck')
      await dure.advance(100)
    }
    const error = 'sold out (the compensation of charge has failed 5 times, and is being retried: 503)'
    const summary = { state: 'stuck', isRetrying: true, retryAtMs: expect.any(Number), error }
    const listed = await Array.fromAsync(saga.list({ state: 'stuck' }))
    expect([await run.state(), ...listed]).toMatchObject([summary, summary])
    await expect(run.result({ waitMs: 0 })).rejects.toMatchObject({
      code: 'not-acquired',
      message: expect.stringContaining(error),
      cause: { message: '503' },
    })
    const result = run.result().catch((thrown: unknown) => thrown)
    await dure.advance(HOUR)
    bank.isUp = true
    await dure.advance(HOUR)
    expect(await result).toMatchObject({ code: 'undone', message: expect.stringContaining('sold out') })
    expect(troubles).toEqual(['handler-error', 'stuck'])
  })

  test.for(['retry', 'retryMany', 'skip'] as const)('need not be awaited, because of %s', async (call) => {
    const bank = service()
    const { dure, saga, run } = await refunding(bank.call)
    await dure.advance(15 * HOUR)
    const failures = bank.calls.length
    bank.isUp = true
    if (call === 'retryMany') expect(await saga.retryMany({ state: 'stuck' })).toBe(1)
    else expect(await (call === 'retry' ? run.retry() : run.skip('charge'))).toBe(true)
    await expect(resultAfter(dure, run, 1_000)).rejects.toMatchObject({ code: 'undone' })
    expect(bank.calls.length - failures).toBe(call === 'skip' ? 0 : 1)
  })

  test('are disturbed neither by a message, nor by a cancellation, nor by a retry from a step', async () => {
    const bank = service()
    const { dure, run } = await refunding(bank.call)
    await dure.advance(15 * HOUR)
    const before = await run.state()
    await run.send('approval', null)
    expect(await run.cancel()).toBe(false)
    await expect(run.retry({ from: 'charge' })).rejects.toMatchObject({ code: 'invalid' })
    await dure.advance(1_000)
    expect(await run.state()).toMatchObject({ state: 'stuck', retryAtMs: before!.retryAtMs })
  })

  test('of a child leave its parent waiting, which continues by itself', async () => {
    const { dure } = await start()
    const bank = service()
    const payment = dure.saga('payment', (steps) => steps.step('charge', () => {}, { undo: bank.call }))
    const order = dure.saga(
      'order',
      async (steps) => {
        await steps.call('pay', payment, null)
        throw new Declined('sold out')
      },
      { undoOn: [Declined] },
    )
    await Promise.all([payment.work(), order.work()])
    const run = await order.start(null, { id: 'a' })
    await dure.advance(20 * HOUR)
    expect(await payment.retryMany({ state: 'stuck' })).toBe(1)
    await dure.advance(20 * HOUR)
    expect(await Array.fromAsync(payment.list())).toMatchObject([{ state: 'stuck', isRetrying: true }])
    expect(await stateOf(run)).toBe('waiting')
    bank.isUp = true
    await expect(resultAfter(dure, run, 3 * HOUR)).rejects.toMatchObject({ code: 'undone' })
  })

  test('of a step that a retry repeats make the run stuck too, and it then runs forward', async () => {
    const bank = service()
    let charges = 0
    const { dure, run } = await started(async (steps) => {
      const charge = await steps.step('charge', () => ++charges, { undo: bank.call })
      return steps.step('ship', () => (charge === 1 ? fail() : 'ok'), { attempts: 1 })
    })
    await dure.advance(1_000)
    await run.retry({ from: 'charge' })
    await dure.advance(HOUR)
    expect(await run.state()).toMatchObject({ state: 'stuck', isRetrying: true })
    bank.isUp = true
    expect(await run.retry()).toBe(true)
    expect(await resultAfter(dure, run, 1_000)).toBe('ok')
  })

  test('do not count a pause', async () => {
    const bank = service()
    const { dure, saga, run } = await refunding(bank.call)
    await dure.advance(5_000)
    await saga.pause()
    await dure.advance(2 * DAY)
    await saga.resume()
    await dure.advance(HOUR)
    bank.isUp = true
    await expect(resultAfter(dure, run, HOUR)).rejects.toMatchObject({ code: 'undone' })
  })
})

test.for(['step', 'undo'])('the fifth crash ends the retries of a %s, and an operator resumes it', (where) =>
  inVirtualTime(async ({ start, sleep }) => {
    let crashes = 0
    let isFixed = false
    const startWorker = async (): Promise<void> => {
      // With a runtime of its own, it does not wait for the suspects of a dead process.
      const { dure, kill } = start({ logger: recordingLogger() }, {})
      const crash = async (): Promise<void> => {
        if (isFixed) return
        crashes++
        kill()
        await startWorker()
        await new Promise(() => {})
      }
      const body = (steps: Steps) =>
        where === 'step'
          ? steps.step('ship', crash)
          : steps.step('ship', () => Promise.reject(new Declined()), { undo: crash })
      await dure.saga('order', body, { undoOn: [Declined] }).work()
    }
    const run = await start()
      .dure.saga('order', () => {})
      .start(null, { id: 'a' })
    await startWorker()
    await sleep(20 * MINUTE)
    expect([crashes, await run.state()]).toMatchObject([
      5,
      { state: 'stuck', error: expect.stringMatching(/lost (the|their) claim/) },
    ])
    isFixed = true
    await run.retry()
    await sleep(MINUTE)
    expect(await stateOf(run)).toBe(where === 'step' ? 'done' : 'undone')
  }),
)

describe('without timeoutMs', () => {
  test.for([35_000, 90 * MINUTE])('a step and an undo of %i ms run once', async (durationMs) => {
    const ended: string[] = []
    const { dure, run } = await started((steps, dure) => {
      const work = (name: string) => () => dure.sleep(durationMs).then(() => void ended.push(name))
      return steps.step('render', work('step'), { undo: work('undo') })
    })
    await resultAfter(dure, run, 3 * HOUR)
    await run.cancel()
    await dure.advance(DAY)
    expect([ended, await stateOf(run)]).toEqual([['step', 'undo'], 'undone'])
  })

  test('a hung step degrades its worker after 15 minutes, and frees its slot after an hour', async () => {
    const { dure, saga, run, health, logged } = await started((steps) =>
      steps.step('ship', () => steps.id === 'a' && new Promise(() => {})),
    )
    const other = await saga.start(null, { id: 'b' })
    await dure.advance(16 * MINUTE)
    expect(await health()).toMatchObject({
      state: 'degraded',
      error: expect.stringContaining('ship of the run a'),
    })
    expect(await stateOf(other)).toBe('running')
    await dure.advance(45 * MINUTE)
    expect([await stateOf(run), await stateOf(other)]).toEqual(['running', 'done'])
    expect(logged('handler-hangs')).toHaveLength(2)
  })

  test('the third abort ends the retries of a step, and those of an undo', async () => {
    let calls = 0
    const hang = (step: Step) => ++calls && untilAborted(step)
    const { dure, run } = await started((steps) => steps.step('ship', hang, { undo: hang }))
    await dure.advance(DAY)
    expect([calls, await stateOf(run)]).toEqual([3, 'stuck'])
    await run.cancel()
    await dure.advance(DAY)
    expect([calls, await stateOf(run)]).toEqual([6, 'stuck'])
  })

  test('Infinity turns the default off', async () => {
    const { dure, run } = await started((steps, dure) =>
      steps.step('ship', ({ signal }) => dure.sleep(2 * HOUR).then(() => signal.aborted), {
        timeoutMs: Infinity,
      }),
    )
    expect(await resultAfter(dure, run, 3 * HOUR)).toBe(false)
  })
})

describe('the first failure is visible', () => {
  test('of a step: in the log, health, the state, the list and the timeout of result', async () => {
    const carrier = service()
    const { dure, saga, run, health, logged } = await started((steps) => steps.step('ship', carrier.call))
    const error = 'the step ship has failed once, and is being retried: 503'
    await expect(resultAfter(dure, run, 200)).rejects.toMatchObject({
      code: 'not-acquired',
      message: expect.stringContaining(error),
      cause: { message: '503' },
    })
    const summary = { state: 'waiting', error, errorDetails: { message: '503' } }
    expect([await run.state(), ...(await Array.fromAsync(saga.list()))]).toMatchObject([summary, summary])
    expect([await health(), logged('step-retrying').length]).toMatchObject([
      { state: 'degraded', error: '503' },
      1,
    ])
    carrier.isUp = true
    await dure.advance(2_000)
    expect([(await run.state())!.error, (await health()).state]).toEqual([undefined, 'running'])
  })

  test('of a compensation, which onTrouble hears of once it keeps failing', async () => {
    const bank = service()
    const { dure, run, health, troubles } = await refunding(bank.call)
    await expect(resultAfter(dure, run, 200)).rejects.toMatchObject({
      message: expect.stringContaining('sold out (the compensation of charge has failed once'),
      cause: { message: '503' },
    })
    expect((await health()).state).toBe('degraded')
    await dure.advance(HOUR)
    bank.isUp = true
    await dure.advance(HOUR)
    expect(await run.state()).toMatchObject({ state: 'undone', error: 'sold out' })
    expect([troubles, (await health()).state]).toEqual([['handler-error', 'stuck'], 'running'])
  })

  test('but many failing runs do not flood the log, and cancelling them restores health', async () => {
    const { dure, saga, run, logged, troubles, health } = await started((steps) =>
      steps.step('ship', () => fail()),
    )
    const others = await Promise.all(range(99).map((id) => saga.start(null, { id: `${id}` })))
    await dure.advance(55_000)
    expect([logged('step-retrying').length, logged('stuck').length, troubles.length]).toEqual([20, 20, 100])
    await Promise.all([run, ...others].map((each) => each.cancel()))
    await dure.advance(1_000)
    expect((await health()).state).toBe('running')
  })
})
