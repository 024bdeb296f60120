import assert from 'node:assert'
import { describe, expect, test, vi } from 'vitest'
import { undoAlways } from '../../blocks/saga/testing/undo-always.ts'
import type { TestDure } from '../test-dure/test-dure.ts'
import { type CrashTest, crashTest } from './crash-test.ts'

const DAY = 86_400_000
/**
 * The virtual clock waits up to `realWaitMs` for a handler that does real I/O. With a limit of a day, a test hangs if
 * the clock mistakes a call to Dure for real I/O.
 */
const QUICK = { realWaitMs: DAY, pairs: 3 }
const list = (): string[] => []

const failureOf = <World, Result>(scenario: CrashTest<World, Result>): Promise<string> =>
  crashTest(scenario).then(
    () => 'it passed',
    (error: Error) => error.message,
  )
const replayOption = (failure: string) => JSON.parse(/only: (.*) }$/.exec(failure)![1]!)

/** Builds a crash test that enqueues one job, and checks that its handler runs between 1 and `runsMax` times. */
const oneJob = (runsMax: number): CrashTest<string[], unknown> => ({
  ...QUICK,
  setup: list,
  app: (dure, runs) => dure.queue('q').work(({ id }) => void runs.push(id)),
  run: (dure) => dure.queue('q').add(1),
  check: (_dure, runs) => assert(runs.length >= 1 && runs.length <= runsMax, `${runs.length} runs`),
})

describe('correct applications pass', () => {
  test('a job passes with four faults at each boundary, and with pairs of faults', async () => {
    expect(await crashTest(oneJob(3))).toEqual({ boundaries: 2, runs: 1 + 2 * 4 + 3 })
  })

  test('a saga that sleeps, fails and is compensated passes', async () => {
    const trip = (dure: TestDure, booked: Set<string>) =>
      dure.saga(
        'trip',
        async (steps) => {
          await steps.step('room', ({ key }) => void booked.add(key), { undo: () => booked.clear() })
          await steps.sleep('wait', 3 * DAY)
          await steps.step('pay', () => Promise.reject(new Error('declined')), { attempts: 1 })
        },
        undoAlways,
      )
    await crashTest({
      ...QUICK,
      faults: ['crash-before', 'crash-after', 'lose-response'],
      setup: () => new Set<string>(),
      app: (dure, booked) => trip(dure, booked).work(),
      run: async (dure, booked) =>
        (await trip(dure, booked).start(1, { id: 'a' })).result().catch((error) => error.code),
      check: (_dure, booked, code) => expect([code, booked.size]).toEqual(['undone', 0]),
    })
  })

  test('a daily schedule runs on each day', async () => {
    await crashTest({
      ...QUICK,
      setup: list,
      app: (dure, days) =>
        dure.schedule(
          'daily',
          { cron: '0 9 * * *' },
          () => void days.push(new Date().toISOString().slice(0, 10)),
        ),
      run: (dure) => dure.advance(2 * DAY),
      check: (_dure, days) => expect([...new Set(days)]).toEqual(['2030-01-01', '2030-01-02']),
    })
  })

  test('a stored schedule enqueues each occurrence once', async () => {
    await crashTest({
      ...QUICK,
      setup: () => new Set<string>(),
      app: (dure, ids) => dure.queue('q').work(({ id }) => void ids.add(id)),
      run: async (dure) => {
        await dure.queue('q').schedules.put('alice', { cron: '0 9 * * *' }, 1)
        await dure.advance(2 * DAY)
      },
      check: (_dure, ids) => expect(ids.size).toBe(2),
    })
  })

  test('a consumer group and a worker in two processes, each of which is crashed', async () => {
    const restarted = new Set<string>()
    const start = (started: string[], name: string): void => {
      if (started.includes(name)) restarted.add(name)
      started.push(name)
    }
    await crashTest({
      ...QUICK,
      setup: list,
      app: {
        consumer: (dure, started) => {
          start(started, 'consumer')
          return dure
            .topic('t')
            .subscribe('g', (event) => dure.transact((tx) => [tx.add(dure.queue('q'), 1), tx.confirm(event)]))
        },
        worker: (dure, started) => {
          start(started, 'worker')
          return dure
            .queue('q')
            .work((job) => dure.transact((tx) => void [tx.publish(dure.topic('done'), 1), tx.confirm(job)]))
        },
      },
      run: (dure) => dure.topic('t').publish(1),
      check: async (dure) => expect(await dure.published(dure.topic('done'))).toEqual([1]),
    })
    expect([...restarted].sort()).toEqual(['consumer', 'worker'])
  })
})

describe('a failure', () => {
  test('names the fault, and the option `only` replays exactly that run', async () => {
    const failure = await failureOf(oneJob(1))
    expect(failure).toMatch(/^crash after the handler of q ran and before its result was stored: 2 runs\n/)
    const setup = vi.fn(list)
    expect(await failureOf({ ...oneJob(1), setup, only: replayOption(failure) })).toBe(failure)
    expect(setup).toHaveBeenCalledTimes(2)
  })

  test('that needs two faults is found by pairs, and replayed', async () => {
    await crashTest({ ...oneJob(2), pairs: 0 })
    const failure = await failureOf({ ...oneJob(2), pairs: 1_000, faults: ['crash-before'] })
    expect(failure).toMatch(/, and then crash .*: 3 runs\n/)
    expect(await failureOf({ ...oneJob(2), only: replayOption(failure) })).toBe(failure)
  })

  test('has the error of the check as its cause, and leaves Date real', async () => {
    const real = Date
    await expect(crashTest(oneJob(0))).rejects.toMatchObject({
      message: expect.stringContaining('the scenario fails without any fault: 1 runs'),
      cause: expect.any(assert.AssertionError),
    })
    expect(Date).toBe(real)
  })
})

test('deploy finds that a renamed step holds up the sagas of the first version', async () => {
  const trip = (dure: TestDure, rooms: Set<string>, name = 'room') =>
    dure.saga('trip', async (steps) => {
      await steps.step(name, ({ key }) => void rooms.add(key))
      await steps.step('pay', () => {})
    })
  const deploying = (name: string): CrashTest<Set<string>, unknown> => ({
    ...QUICK,
    faults: ['deploy'],
    setup: () => new Set(),
    app: (dure, rooms) => trip(dure, rooms).work(),
    deploy: (dure, rooms) => trip(dure, rooms, name).work(),
    run: (dure, rooms) => trip(dure, rooms).start(1, { id: 'a' }),
    check: async (dure, rooms) =>
      assert.deepEqual([rooms.size, (await trip(dure, rooms).get('a').state())?.state], [1, 'done']),
  })
  await crashTest(deploying('room'))
  expect(await failureOf(deploying('hotel'))).toMatch(/^deploy after the commit that records step "room"/)
})

test('a dead process has its signals aborted, and neither writes nor wakes up', async () => {
  let crashes = 0
  await crashTest({
    ...QUICK,
    faults: ['crash-before', 'crash-after'],
    setup: () => ({ signals: [] as AbortSignal[], finished: [] as number[] }),
    app: (dure, { signals, finished }) =>
      dure.queue('q').work(async ({ signal }) => {
        const run = signals.push(signal)
        signal.addEventListener('abort', () => {
          if (!finished.includes(run)) void dure.keyspace('k').put('from the dead', 1)
        })
        const slept = dure.sleep(5_000).then(() => finished.push(run))
        await dure.keyspace('k').put('started', run)
        await slept
      }),
    run: (dure) => dure.queue('q').add(1),
    check: async (dure, { signals, finished }) => {
      const interrupted = signals.filter((_, at) => !finished.includes(at + 1))
      crashes += interrupted.length
      expect(interrupted.filter(({ aborted }) => !aborted)).toEqual([])
      expect((await dure.keyspace('k').get('from the dead')).exists).toBe(false)
    },
  })
  expect(crashes).toBeGreaterThanOrEqual(2)
})

test('the writes of run and check get no faults, and concurrent tests have their own Date', async () => {
  const at = (now: number) =>
    crashTest({
      ...oneJob(3),
      now,
      faults: ['lose-response'],
      run: async (dure) => {
        await dure.queue('q').add(1)
        return Date.now()
      },
      check: async (dure, _runs, ranAtMs) => {
        await dure.keyspace('k').put('checked', 1)
        expect(ranAtMs).toBe(now)
      },
    })
  expect(await Promise.all([at(0), at(DAY)])).toMatchObject([{ boundaries: 2 }, { boundaries: 2 }])
})

describe('a scenario that cannot be tested gets an error', () => {
  let calls = 0
  const cases: [string, Partial<CrashTest<string[], unknown>> | object][] = [
    [
      'the scenario is not deterministic',
      {
        app: (dure: TestDure) => dure.queue('q').work(() => void dure.keyspace(`k${calls++}`).put('a', 1)),
        check: () => {},
      },
    ],
    [
      'run did not finish within',
      { run: async (dure: TestDure) => (await dure.queue('other').add(1)).result() },
    ],
    ['check did not finish within', { check: () => new Promise(() => {}), realWaitMs: 0 }],
    [
      'more than 1000 writes',
      { app: (dure: TestDure) => dure.queue('q').work(async () => void (await dure.queue('q').add(1))) },
    ],
    [
      'while no time passed, the last from run',
      {
        run: async (dure: TestDure) => {
          const flags = dure.keyspace('flags')
          while (!(await flags.get('ready')).exists);
        },
      },
    ],
    ['app threw: no config', { app: () => Promise.reject(new Error('no config')) }],
    ['run threw: no user', { run: () => Promise.reject(new Error('no user')) }],
    ['app wrote nothing', { app: () => {}, check: () => {} }],
    ['the scenario has no such run', { only: 99 }],
    ['there is no second version', { only: 5 }],
    ['only is []', { only: [] }],
    ['only is 0', { only: 0 }],
    ['faults is ["kill"]', { faults: ['kill'] }],
    ['there is no second version', { faults: ['deploy'] }],
    ['which app does not have', { deploy: { other: () => {} } }],
    ['pairs is -1', { pairs: -1 }],
    ['settleMs is', { settleMs: '1s' }],
    ['check is undefined', { check: undefined }],
    ['app is undefined', { app: undefined }],
    ['"retries"', { retries: 1 }],
  ]
  test.for(cases)('%s', async ([message, change]) => {
    expect(await failureOf({ ...oneJob(3), ...change })).toContain(message)
  })
})

test('a check that returns false fails', async () => {
  const failure = await failureOf({ ...oneJob(1), check: (_dure, runs) => runs.length <= 1 })
  expect(failure).toContain('check returned false')
})
