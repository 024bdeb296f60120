import { expect, test } from 'vitest'
import { z } from 'zod'
import { DAY, fail, HOUR, MINUTE, range, start } from '../../support/virtual-dure.ts'

test("a job's own attempts and backoff replace those of its worker, also after a replay", async () => {
  const { dure } = await start()
  const queue = dure.queue<string>('tasks')
  const startedAt = Date.now()
  const calls: string[] = []
  await queue.work(
    (job) => {
      calls.push(
        `${job.name} ${Math.round((Date.now() - startedAt) / MINUTE)}${job.isLastAttempt ? ' last' : ''}`,
      )
      fail()
    },
    { attempts: 2, backoffMs: MINUTE },
  )
  await queue.add('a')
  const { id } = await queue.add('b', { name: 'resize', attempts: 3, backoffMs: 10 * MINUTE })
  await dure.advance(HOUR)
  await queue.get(id).retry()
  await dure.advance(HOUR)
  expect(calls).toEqual([
    'tasks 0',
    'resize 0',
    'tasks 1 last',
    'resize 10',
    'resize 20 last',
    'resize 60',
    'resize 70',
    'resize 80 last',
  ])
})

test('the name of a job appears in every state, in its dead letter, in filters and in the log', async () => {
  const { dure, logged } = await start()
  const queue = dure.queue<string>('tasks')
  await queue.work((job) => void (job.name === 'resize' && fail()), { attempts: 1 })
  await queue.addMany(['resize', 'scan', 'later'], {
    name: (kind) => kind,
    delayMs: (kind) => (kind === 'later' ? DAY : undefined),
  })
  await dure.advance(MINUTE)
  const listed = (await Array.fromAsync(queue.list())).map(({ name, state }) => `${name} ${state}`)
  expect(listed).toEqual(['later delayed', 'resize failed', 'scan done'])
  expect(await Array.fromAsync(queue.list({ name: 'scan' }))).toMatchObject([{ state: 'done' }])
  expect(await Array.fromAsync(queue.list({ name: 'scan', state: 'failed' }))).toEqual([])
  expect(await Array.fromAsync(queue.deadLetters())).toMatchObject([{ name: 'resize' }])
  expect(logged('dead-letter')).toMatchObject([
    { jobName: 'resize', message: expect.stringContaining('(resize)') },
  ])
})

test('each option of addMany may be a function of the data', async () => {
  const { dure } = await start()
  const queue = dure.queue<number>('tasks')
  const nowMs = Date.now()
  const added = await queue.addMany([1, 2, 3, 4], {
    name: 'same',
    priority: (n) => n,
    key: (n) => `tenant-${n > 2}`,
    runAt: (n) => (n === 1 ? new Date(nowMs + HOUR) : undefined),
    debounce: (n) => (n > 2 ? { key: 'k', delayMs: MINUTE } : undefined),
  })
  expect(added.map(({ isDuplicate }) => isDuplicate)).toEqual([false, false, false, true])
  expect(await Promise.all(added.slice(0, 3).map(({ id }) => queue.get(id).state()))).toMatchObject([
    { name: 'same', priority: 1, key: 'tenant-false', dueAtMs: nowMs + HOUR },
    { name: 'same', priority: 2, state: 'waiting' },
    { name: 'same', priority: 3, key: 'tenant-true', data: 4 },
  ])
  await expect(queue.addMany([1, -1], { delayMs: (n) => n })).rejects.toThrow('delayMs is -1')
  expect(await dure.enqueued(queue)).toHaveLength(3)
})

test('schedules and sagas pass a name and attempts on to their jobs', async () => {
  const { dure } = await start()
  const queue = dure.queue<void>('tasks')
  const seen: string[] = []
  await queue.work((job) => void seen.push(`${job.name} ${job.isLastAttempt}`))
  await queue.schedules.put('hourly', { everyMs: HOUR }, undefined, { name: 'sweep', attempts: 1 })
  const saga = dure.saga('import', (steps) =>
    steps.jobs('all', queue, [undefined], { name: 'row', attempts: 1 }),
  )
  await saga.work()
  await saga.start(null, { id: 'a' })
  await dure.advance(HOUR + MINUTE)
  expect(seen.sort()).toEqual(['row true', 'sweep true'])
})

test.for<[object, string]>([
  [{ name: '' }, 'the name of the job is "": use a string of 1 to 128 characters'],
  [{ attempts: '1' }, 'attempts is "1": use an integer from 1 to 10000'],
  [{ attempts: 0 }, 'attempts is 0: use an integer from 1 to 10000'],
  [{ backoffMs: { type: 'fixed' } }, 'backoffMs is an object'],
  [{ handlerTimeoutMs: -1 }, 'handlerTimeoutMs is -1'],
])('every way to add a job refuses %j, and stores nothing', async ([options, message]) => {
  const { dure } = await start()
  const queue = dure.queue<string>('tasks')
  for (const add of [
    () => queue.add('add', options),
    () => queue.addMany(['addMany'], options),
    () => dure.transact((tx) => tx.add(queue, 'tx', options)),
    () => queue.schedules.put('hourly', { everyMs: HOUR }, 'schedule', options),
  ])
    await expect(add()).rejects.toMatchObject({ code: 'invalid', message: expect.stringContaining(message) })
  expect([(await queue.count()).waiting, await queue.schedules.get('hourly')]).toEqual([0, undefined])
})

test("a job's backoffMs cannot be a function, and the error says where one belongs", async () => {
  const { dure } = await start()
  await expect(dure.queue('tasks').add(1, { backoffMs: () => MINUTE } as object)).rejects.toThrow(
    'pass the function to queue.work',
  )
})

test('a job without data gives its handler undefined, and a schema may refuse it or fill it in', async () => {
  const { dure } = await start()
  const plain = dure.queue<void, boolean>('plain')
  const jobs = [await plain.add(), await plain.add(undefined, { debounce: { key: 'k', delayMs: 10 } })]
  expect(await plain.get(jobs[0]!.id).state()).not.toHaveProperty('data')
  await plain.work((job) => job.data === undefined)
  await dure.advance(MINUTE)
  expect(await Promise.all(jobs.map((job) => job.result()))).toEqual([true, true])
  await dure.queue('void', { schema: z.void() }).add(undefined)
  const filled = dure.queue('filled', { schema: z.number().default(7) })
  expect(await filled.get((await filled.add(undefined)).id).state()).toMatchObject({ data: 7 })
  await expect(dure.queue('strict', { schema: z.number() }).add(undefined as never)).rejects.toThrow(
    'fails schema validation',
  )
})

test('add(name, data), the order of BullMQ, is refused with the right call', async () => {
  const { dure } = await start()
  const adding = dure.queue('tasks').add('resize', { path: '/a' } as object)
  await expect(adding).rejects.toThrow('call add(data, { name })')
})

test('a handler sees when its job was added', async () => {
  const { dure } = await start()
  const queue = dure.queue<null, number>('tasks')
  const job = await queue.add(null, { delayMs: HOUR })
  await queue.work(({ addedAtMs }) => Math.round((Date.now() - addedAtMs) / MINUTE))
  await dure.advance(HOUR + MINUTE)
  expect(await job.result()).toBe(60)
})

test.each(['work', 'workMany'] as const)(
  'setConcurrency raises and lowers the number of handlers of %s',
  async (method) => {
    const { dure } = await start()
    const queue = dure.queue<number>('tasks')
    let running = 0
    const handler = async () => {
      running++
      await dure.sleep(10_000)
      running--
    }
    await queue.addMany(range(100))
    const worker = await (method === 'work' ? queue.work(handler) : queue.workMany(handler, { size: 2 }))
    const seen = []
    for (const [concurrency, waitMs] of [
      [1, 100],
      [8, 100],
      [2, 100],
      [2, 15_000],
    ] as const) {
      worker.setConcurrency(concurrency)
      await dure.advance(waitMs)
      seen.push(running)
    }
    expect(seen).toEqual([1, 8, 8, 2])
    expect(() => worker.setConcurrency(0)).toThrow('concurrency is 0: use an integer from 1 to 10000')
  },
)

test('a job that waits for its quota does not start above a lowered concurrency', async () => {
  const { dure } = await start()
  const queue = dure.queue<number>('tasks')
  const started: number[] = []
  const limiter = dure.limiter('api', { count: 2, perMs: 3_000 })
  await queue.addMany(range(3))
  const worker = await queue.work(
    async ({ data }) => {
      started.push(data)
      await dure.sleep(10_000)
    },
    { concurrency: 5, limiter },
  )
  await dure.advance(100)
  worker.setConcurrency(1)
  await dure.advance(9_000)
  expect(started).toEqual([0, 1])
  await dure.advance(2_000)
  expect(started).toEqual([0, 1, 2])
})

test('a job whose attempts is null uses the attempts of its worker', async () => {
  const { dure } = await start()
  const queue = dure.queue<number>('mails')
  let runs = 0
  await queue.work(() => fail(`run ${++runs}`), { attempts: 2 })
  await queue.add(1, { attempts: null } as never)
  await dure.advance(60_000)
  expect(runs).toBe(2)
})

test('a job that middleware has wrapped keeps its signal and its claim', async () => {
  const { dure } = await start()
  const queue = dure.queue<number, boolean>('mails')
  await queue.work(async (job) => {
    const wrapped: typeof job = Object.create(new Proxy(job, {}))
    await dure.transact((tx) => tx.confirm(wrapped, { result: wrapped.signal === { ...job }.signal }))
    return false
  })
  expect(await (await queue.add(1)).result()).toBe(true)
})

test('a list of failed jobs skips the other outcomes, but not a failure with a long record', async () => {
  const { dure } = await start()
  const tasks = dure.queue<string, unknown>('tasks')
  await tasks.work(({ data }) => (data === '' ? { error: 'only a result' } : fail(data)), {
    onError: () => 'skip',
  })
  await tasks.addMany(['', 'short', 'long'.repeat(500)])
  await dure.advance(1_000)
  const errors: unknown[] = []
  for await (const { error } of tasks.list({ state: 'failed' })) errors.push(error?.slice(0, 4))
  expect(errors).toEqual(['shor', 'long'])
})
