import { expect, test } from 'vitest'
import * as z from 'zod'
import { fail, HOUR, MINUTE, range, start } from '../../support/virtual-dure.ts'

test.for([0, 20_000])(
  'a job that fails after %i ms is retried until the time is up, and has one last attempt',
  async (runMs) => {
    const { dure } = await start()
    const queue = dure.queue('mails')
    const attempts: { atMs: number; isLast: boolean }[] = []
    await queue.work(
      async ({ isLastAttempt }) => {
        attempts.push({ atMs: Date.now(), isLast: isLastAttempt })
        await dure.sleep(runMs)
        fail()
      },
      { retryForMs: HOUR, ...(runMs > 0 && { backoffMs: 1 }) },
    )
    const { id } = await queue.add(0)
    await dure.advance(2 * HOUR)
    expect(attempts.filter(({ isLast }) => isLast)).toEqual([attempts.at(-1)])
    const lateMs = attempts.at(-1)!.atMs - (attempts[0]!.atMs + HOUR)
    expect(lateMs).toBeGreaterThanOrEqual(-1)
    expect(lateMs).toBeLessThanOrEqual(runMs + 10)
    expect(await queue.get(id).state()).toMatchObject({ state: 'failed', runs: attempts.length })
  },
)

test.for([4, 5, 50])('each of %i invalid jobs uses its attempts at once', async (invalid) => {
  const { dure } = await start()
  const rows = dure.queue<number>('import')
  let calls = 0
  await rows.addMany(range(200))
  await rows.work(({ data }) => void (data % (200 / invalid) === 0 && fail(`call ${++calls}`)), {
    attempts: 3,
    backoffMs: 10_000,
    retryForMs: HOUR,
  })
  await dure.advance(MINUTE)
  expect([(await rows.count()).failed, calls]).toEqual([invalid, 3 * invalid])
})

test('data that the schema rejects is dead-lettered when the time is up', async () => {
  const { dure } = await start()
  const queue = dure.queue('mails', { schema: z.string() })
  await queue.work(() => {}, { retryForMs: HOUR })
  const { id } = await dure.queue('mails').add(5)
  await dure.advance(HOUR - MINUTE)
  expect((await queue.count()).failed).toBe(0)
  expect((await dure.health()).workers).toMatchObject([{ state: 'degraded' }])
  await dure.advance(2 * MINUTE)
  expect(await queue.get(id).state()).toMatchObject({ state: 'failed', runs: 0 })
})

test('health shows a job that keeps failing, until it succeeds', async () => {
  const { dure } = await start()
  const queue = dure.queue('mails')
  const upAtMs = Date.now() + 20 * MINUTE
  await queue.work(({ data }) => void (data === 'mail' && Date.now() < upAtMs && fail('503')), {
    retryForMs: HOUR,
  })
  const states = []
  await queue.add('mail')
  for (const durationMs of [MINUTE / 2, 15 * MINUTE, 10 * MINUTE]) {
    await dure.advance(durationMs).then(() => queue.add('other').then(() => dure.advance(1)))
    states.push((await dure.health()).workers[0]!.state)
  }
  expect(states).toEqual(['degraded', 'degraded', 'running'])
})

test('a replayed dead letter gets the whole time again', async () => {
  const { dure } = await start()
  const queue = dure.queue('mails')
  await queue.work(() => fail(), { retryForMs: HOUR })
  await queue.add(0)
  await dure.advance(2 * HOUR)
  await queue.replayDeadLetters()
  await dure.advance(HOUR - MINUTE)
  expect((await queue.count()).failed).toBe(0)
})

test('a remote worker retries by time', async () => {
  const { dure } = await start()
  const queue = dure.queue('mails')
  await queue.add(0, { handlerTimeoutMs: 500 })
  const areLast: boolean[] = []
  for (const _ of range(10)) {
    for (const job of await queue.remote.claim({ retryForMs: 7.5 * MINUTE, backoffMs: MINUTE / 2 })) {
      areLast.push(job.isLastAttempt)
      expect(job.handlerTimeoutMs).toBe(500)
      await queue.remote.fail([{ ...job, error: new Error('503') }])
    }
    await dure.advance(MINUTE)
  }
  expect(areLast).toEqual([...Array(8).fill(false), true])
  expect((await queue.count()).failed).toBe(1)
})

test.for([{ retryForMs: -1 }, { retryForMs: '1h' }, { crashes: 1.5 }, { crashes: -1 }])(
  '%j is refused',
  async (options) => {
    const { dure } = await start()
    const refusal = { code: 'invalid', message: expect.stringContaining(Object.keys(options)[0]!) }
    await expect(dure.queue('mails').work(() => {}, options as never)).rejects.toMatchObject(refusal)
    await expect(dure.queue('mails').remote.claim(options as never)).rejects.toMatchObject(refusal)
  },
)

test('the runs of a job include snoozes and shutdowns', async () => {
  const { dure } = await start()
  const queue = dure.queue('mails')
  let runs = 0
  const first = await queue.work((job) => (++runs === 1 ? job.snooze(1_000) : dure.sleep(HOUR)))
  const { id } = await queue.add(0)
  await dure.advance(MINUTE)
  await Promise.all([first.close({ timeoutMs: 0 }), dure.advance(MINUTE)])
  await queue.work(() => fail(), { attempts: 1 })
  await dure.advance(MINUTE)
  expect(await queue.get(id).state()).toMatchObject({ state: 'failed', attempts: 1, runs: 3 })
  for await (const letter of queue.deadLetters()) expect(letter.runs).toBe(3)
})

test("a job's handlerTimeoutMs replaces its worker's, also from a schedule, a saga and a replay", async () => {
  const { dure } = await start()
  const queue = dure.queue<string>('reports')
  const options = { handlerTimeoutMs: 5_000, attempts: 1 }
  const aborted: unknown[] = []
  await queue.work(
    ({ data, signal }) => {
      const fromMs = Date.now()
      return new Promise((resolve) =>
        signal.addEventListener('abort', () => resolve(void aborted.push([data, Date.now() - fromMs]))),
      )
    },
    { timeoutMs: 1_000 },
  )
  await queue.add('add', options)
  await dure.advance(MINUTE)
  await queue.replayDeadLetters()
  await queue.schedules.put('daily', { everyMs: 24 * HOUR }, 'schedule', options)
  await queue.schedules.runNow('daily')
  const saga = dure.saga('all', (steps) =>
    steps.jobs('one', queue, ['saga'], { ...options, allSettled: true }),
  )
  await saga.work()
  await saga.start(undefined, { id: 'a' })
  await dure.advance(MINUTE)
  expect(aborted).toEqual(['add', 'add', 'schedule', 'saga'].map((data) => [data, 5_000]))
})

test('an attempt that fails before its handler is called is not a run', async () => {
  const { dure } = await start()
  const queue = dure.queue('mails')
  await queue.work(() => {}, { limiter: dure.limiter('api', { count: 1, perMs: HOUR }), cost: () => 2 })
  const { id } = await queue.add(0)
  await dure.advance(MINUTE)
  expect(await queue.get(id).state()).toMatchObject({ state: 'failed', attempts: 1, runs: 0 })
})
