import { readFile } from 'node:fs/promises'
import { setTimeout as realSleep } from 'node:timers/promises'
import { describe, expect, test, vi } from 'vitest'
import { TestDure, testDure } from './test-dure.ts'
import { TestProcess } from './test-process.ts'
import { TestWorld } from './test-world.ts'

const [MINUTE, HOUR, DAY] = [60_000, 3_600_000, 86_400_000]
const START = Date.UTC(2030, 0, 1)
const logger = { warn() {}, error() {} }
/**
 * The virtual clock waits up to `realWaitMs` for a handler that does real I/O. With a limit of an hour, a test hangs if
 * the clock mistakes a call to Dure for real I/O.
 */
const PATIENT = { logger, realWaitMs: HOUR }
const IMPATIENT = { logger, realWaitMs: 0 }

const elapsed = (): number => Date.now() - START
const never = (): Promise<never> => new Promise(() => {})

describe('advance runs what falls due', () => {
  test('delayed jobs, in order and at their time', async () => {
    await using dure = await testDure(PATIENT)
    const queue = dure.queue<string>('q')
    const runs: unknown[] = []
    await queue.work(({ data }) => void runs.push([data, elapsed()]))
    await queue.add('late', { runAt: new Date(START + 3 * DAY) })
    await queue.add('early', { delayMs: HOUR })
    await queue.add('now')
    await dure.drain()
    expect([runs, elapsed()]).toEqual([[['now', 0]], 0])
    await dure.advance(3 * DAY - 1)
    expect(runs.slice(1)).toEqual([['early', HOUR]])
    await dure.advance(1)
    expect(runs.slice(2)).toEqual([['late', 3 * DAY]])
  })

  test('the backoff of jobs, events and steps', async () => {
    await using dure = await testDure(PATIENT)
    const times = { job: [], event: [], step: [] } as Record<string, number[]>
    const fail = (kind: string) => (): never => {
      times[kind]!.push(Math.round(elapsed() / MINUTE))
      throw new Error('503')
    }
    const policy = { attempts: 3, backoffMs: (attempt: number) => attempt * HOUR }
    const saga = dure.saga('s', (steps) => steps.step('call', fail('step'), policy))
    await dure.queue('q').work(fail('job'), policy)
    await dure.topic('t').subscribe('g', fail('event'), policy)
    await saga.work()
    await Promise.all([dure.queue('q').add(1), dure.topic('t').publish(1), saga.start(1, { id: 'a' })])
    await dure.advance(DAY)
    expect(times).toEqual({ job: [0, 60, 180], event: [0, 60, 180], step: [0, 60, 180] })
    expect(await dure.queue('q').count()).toMatchObject({ failed: 1 })
  })

  test('the timeouts of jobs, events and steps that hang', async () => {
    await using dure = await testDure(IMPATIENT)
    const aborts: number[] = []
    const hang = ({ signal }: { readonly signal: AbortSignal }): Promise<never> => {
      signal.addEventListener('abort', () => aborts.push(elapsed()))
      return never()
    }
    const saga = dure.saga('s', (steps) => steps.step('call', hang, { attempts: 1, timeoutMs: 3 * MINUTE }))
    await dure.queue('q').work(hang, { attempts: 1, timeoutMs: MINUTE })
    await dure.topic('t').subscribe('g', hang, { attempts: 1, timeoutMs: 2 * MINUTE })
    await saga.work()
    await Promise.all([dure.queue('q').add(1), dure.topic('t').publish(1), saga.start(1, { id: 'a' })])
    await dure.advance(HOUR)
    expect(aborts).toEqual([MINUTE, 2 * MINUTE, 3 * MINUTE])
  })

  test('a debounced job', async () => {
    await using dure = await testDure(PATIENT)
    const runs: unknown[] = []
    await dure.queue('q').work(({ data }) => void runs.push([data, elapsed()]))
    for (const edit of [1, 2, 3]) {
      await dure.queue('q').add(edit, { debounce: { key: 'doc', delayMs: 2_000 } })
      await dure.advance(1_000)
    }
    await dure.advance(HOUR)
    expect(runs).toEqual([[3, 4_000]])
  })

  test('schedules and stored schedules, across daylight saving', async () => {
    await using dure = await testDure({ ...PATIENT, now: new Date('2030-03-30T00:00Z') })
    const [direct, stored]: [string[], string[]] = [[], []]
    const when = { cron: '0 9 * * *', timeZone: 'Europe/Berlin' }
    dure.schedule('digest', when, () => void direct.push(new Date().toISOString()))
    await dure.queue('q').work(() => void stored.push(new Date().toISOString()))
    await dure.queue('q').schedules.put('alice', when, 1)
    await dure.advance(2 * DAY)
    expect(direct).toEqual(['2030-03-30T08:00:00.000Z', '2030-03-31T07:00:00.000Z'])
    expect(stored).toEqual(direct)
  })

  test('sleeps and message deadlines of a saga', async () => {
    await using dure = await testDure(PATIENT)
    const days: number[] = []
    const saga = dure.saga('trial', async (steps) => {
      const record = (name: string) => steps.step(name, () => void days.push(elapsed() / DAY))
      await steps.sleep('trial', 14 * DAY)
      await record('remind')
      await steps.sleepUntil('invoice', new Date(START + 20 * DAY))
      await record('bill')
      await steps.receive('paid', { waitMs: 10 * DAY }).catch(() => record('suspend'))
    })
    await saga.work()
    const run = await saga.start(1, { id: 'a' })
    await dure.advance(30 * DAY)
    expect(days).toEqual([14, 20, 30])
    expect(await run.state()).toMatchObject({ state: 'done' })
  })

  test('the expiry of keys and jobs', async () => {
    await using dure = await testDure(PATIENT)
    const [sessions, queue, handler] = [dure.keyspace('sessions'), dure.queue('q'), vi.fn()]
    await sessions.put('alice', 1, { ttlMs: DAY })
    await queue.add(1, { expiresInMs: HOUR })
    await dure.advance(DAY - 1)
    expect((await sessions.get('alice')).exists).toBe(true)
    await queue.work(handler)
    await dure.advance(1)
    expect((await sessions.get('alice')).exists).toBe(false)
    expect(handler).not.toHaveBeenCalled()
  })

  test('a limiter, and the rate limit of a key', async () => {
    await using dure = await testDure(PATIENT)
    const limiter = dure.limiter('api', { count: 1, perMs: HOUR })
    await limiter.take('alice')
    expect(await limiter.take('alice')).toMatchObject({ isAllowed: false, retryAfterMs: HOUR })
    await dure.advance(HOUR)
    expect(await limiter.take('alice')).toMatchObject({ isAllowed: true })

    const queue = dure.queue('q', { key: () => 'a', perKey: { perSecond: 1 } })
    const seconds: number[] = []
    await queue.addMany([1, 2, 3])
    await queue.work(() => void seconds.push(Math.round((elapsed() - HOUR) / 1_000)))
    await dure.advance(MINUTE)
    expect(seconds).toEqual([0, 1, 2])
  })

  test('handlers that wait for a lock, a result or a slow mock', async () => {
    await using dure = await testDure(PATIENT)
    const [inner, outer] = [dure.queue('inner'), dure.queue('outer')]
    const ends: number[] = []
    await inner.work(() => dure.lock('printer', () => dure.sleep(HOUR)), { concurrency: 2, timeoutMs: DAY })
    await outer.work(
      async () => {
        await (await inner.add(1)).result()
        ends.push(Math.round(elapsed() / HOUR))
      },
      { concurrency: 2, timeoutMs: DAY },
    )
    await outer.addMany([1, 2])
    await dure.advance(DAY)
    expect(ends).toEqual([1, 2])
  })

  test('results need no time, before and after the work has ended', async () => {
    await using dure = await testDure(PATIENT)
    const [queue, saga] = [
      dure.queue<number, number>('q'),
      dure.saga('s', (steps) => steps.step('a', () => 2)),
    ]
    await Promise.all([queue.work(() => 1), saga.work()])
    const [job, run] = [await queue.add(1), await saga.start(1, { id: 'a' })]
    for (const _ of ['before', 'after']) expect([await job.result(), await run.result()]).toEqual([1, 2])
  })

  test('conflicting transactions need no time', async () => {
    await using dure = await testDure(PATIENT)
    const counts = dure.keyspace<number>('counts')
    const increment = () =>
      dure.transact(async (tx) => tx.put(counts, 'n', ((await tx.get(counts, 'n')).value ?? 0) + 1))
    await Promise.all(Array.from({ length: 10 }, increment))
    expect([(await counts.get('n')).value, elapsed()]).toEqual([10, 0])
  })
})

describe('30 idle days fire few timers', () => {
  const ignore = (): void => {}
  const sleeper = (dure: TestDure) => dure.saga('s', (steps) => steps.sleep('long', 100 * DAY))
  const blocks: Record<string, (dure: TestDure) => unknown> = {
    worker: (dure) => dure.queue('q').work(ignore),
    'batch worker': (dure) => dure.queue('q').workMany(ignore, { size: 5, waitMs: 100 }),
    'paused queue': async (dure) => [await dure.queue('q').pause(), await dure.queue('q').work(ignore)],
    'delayed job with a key': async (dure) => {
      const queue = dure.queue('q', { key: () => 'a', perKey: { concurrency: 1 } })
      await Promise.all([queue.add(1), queue.add(2, { delayMs: 100 * DAY }), queue.work(ignore)])
    },
    'running job': async (dure) => {
      await dure.queue('q').add(1)
      await dure.queue('q').work(() => dure.sleep(20 * DAY), { timeoutMs: 21 * DAY })
    },
    'result of a job': async (dure) => void (await dure.queue('q').add(1)).result().catch(ignore),
    'watch of a job': async (dure) => {
      const { id } = await dure.queue('q').add(1)
      void Array.fromAsync(dure.queue('q').get(id).watch()).catch(ignore)
    },
    'stored schedule': async (dure) => {
      await dure.queue('q').schedules.put('a', { cron: '0 0 1 6 *' }, 1)
      await dure.queue('q').work(ignore)
    },
    schedule: (dure) => dure.schedule('s', { cron: '0 0 1 6 *' }, ignore),
    'consumer group': async (dure) => [
      await dure.topic('t').subscribe('g', ignore),
      await dure.topic('t').publish(1),
    ],
    'sleeping saga': async (dure) => {
      await sleeper(dure).work()
      void (await sleeper(dure).start(1, { id: 'a' })).result().catch(ignore)
    },
    'child saga': async (dure) => {
      const parent = dure.saga('p', (steps) => steps.call('child', sleeper(dure), 1))
      await Promise.all([parent.work(), sleeper(dure).work(), parent.start(1, { id: 'a' })])
    },
    election: (dure) => [1, 2].map(() => dure.elect('e', () => dure.sleep(100 * DAY))),
    lock: (dure) => [1, 2].map(() => dure.lock('l', () => dure.sleep(100 * DAY)).catch(ignore)),
    projection: (dure) => dure.projection('p', { from: dure.topic('t'), version: 1, handle: ignore }).run(),
  }

  test.for(Object.keys(blocks))('%s', async (name) => {
    const world = new TestWorld(PATIENT)
    await using dure = new TestDure(world, new TestProcess(world, { name, logger }), 'owns the clock')
    await blocks[name]!(dure)
    await dure.advance(MINUTE)
    const moves = vi.spyOn(world.clock, 'moveTo')
    await world.runUntil(START + 30 * DAY, () => moves.mock.calls.length > 200)
    expect(elapsed()).toBe(30 * DAY)
  })
})

describe('real time', () => {
  test('the clock does not wait for a batch to fill, but for real I/O in its handler', async () => {
    await using dure = await testDure(PATIENT)
    const ends: number[] = []
    await dure
      .queue('q')
      .workMany(() => realSleep(20).then(() => void ends.push(elapsed())), { size: 50, waitMs: 200 })
    await dure.queue('q').add(1)
    await dure.advance(1_000)
    expect(ends).toEqual([200])
  })

  test('the clock waits for real I/O in a handler', async () => {
    await using dure = await testDure(PATIENT)
    const ends: number[] = []
    const handler = async (): Promise<void> => {
      await Promise.all([readFile(import.meta.filename), realSleep(20)])
      ends.push(elapsed())
    }
    await dure.queue('q').work(handler, { timeoutMs: 1 })
    await dure.queue('q').add(1)
    await dure.advance(DAY)
    expect(ends).toEqual([0])
  })

  test('Date follows the clock until close, and performance.now() does not', async () => {
    const [real, fromMs] = [Date, performance.now()]
    const dure = await testDure({ now: 5_000 })
    await dure.advance(DAY)
    expect([Date.now(), Date.parse(new Date().toISOString()), new Date(7).getTime()]).toEqual([
      DAY + 5_000,
      DAY + 5_000,
      7,
    ])
    expect(new Date()).toBeInstanceOf(real)
    expect(performance.now() - fromMs).toBeLessThan(DAY)
    await dure.close()
    await dure.close()
    expect(Date).toBe(real)
  })

  test('concurrent instances have their own data, and their handlers their own Date', async () => {
    const real = Date
    const timeOfJob = async (now: number): Promise<number[]> => {
      await using dure = await testDure({ ...PATIENT, now })
      const times: number[] = []
      await dure.queue('q').work(async () => void times.push(await realSleep(1).then(() => Date.now())))
      await dure.queue('q').add(1, { delayMs: HOUR })
      await dure.advance(DAY)
      return times
    }
    expect(await Promise.all([0, DAY].map(timeOfJob))).toEqual([[HOUR], [DAY + HOUR]])
    expect(Date).toBe(real)
  })

  test('fake timers do not stop it, and may be removed first', async () => {
    const [real, handler] = [Date, vi.fn()]
    vi.useFakeTimers()
    try {
      await using dure = await testDure(PATIENT)
      await dure.queue('q').work(handler)
      await dure.queue('q').add(1, { delayMs: HOUR })
      await dure.advance(DAY)
      vi.useRealTimers()
    } finally {
      vi.useRealTimers()
    }
    expect(handler).toHaveBeenCalledOnce()
    expect(Date).toBe(real)
  })

  test('close aborts a handler that hangs, and restores Date', async () => {
    const [real, signals] = [Date, [] as AbortSignal[]]
    const dure = await testDure(IMPATIENT)
    const hang = ({ signal }: { readonly signal: AbortSignal }): Promise<never> => {
      signals.push(signal)
      return never()
    }
    await dure.queue('q').work(hang, { timeoutMs: DAY })
    await dure.queue('q').add(1)
    await dure.drain()
    await dure.close()
    expect(signals.map(({ aborted }) => aborted)).toEqual([true])
    expect(Date).toBe(real)
  })

  test('advance is refused in a handler, where it would wait for itself, and after close', async () => {
    const dure = await testDure(PATIENT)
    let refusal: unknown
    await dure.queue('q').work(() => dure.advance(1).catch((error) => void (refusal = error)))
    await dure.queue('q').add(1)
    await dure.drain()
    expect(String(refusal)).toContain('use dure.sleep')
    await dure.close()
    await expect(dure.advance(1)).rejects.toMatchObject({ code: 'closed' })
  })
})

test('enqueued and published show data without running it', async () => {
  await using dure = await testDure()
  const [queue, topic] = [dure.queue<string>('q'), dure.topic<string>('t')]
  await queue.add('later', { delayMs: HOUR })
  await dure.transact((tx) => [tx.add(queue, 'now'), tx.publish(topic, 'placed')])
  expect([await dure.enqueued(queue), await dure.published(topic)]).toEqual([['now', 'later'], ['placed']])
})

test.for([{ now: '2030' }, { now: null }, { now: new Date(Number.NaN) }, { seed: -1 }, { realWaitMs: '1' }])(
  'the options %o are refused, and Date stays real',
  async (options) => {
    const real = Date
    await expect(testDure(options as never)).rejects.toThrow(`${Object.keys(options)[0]} is`)
    expect(Date).toBe(real)
  },
)
