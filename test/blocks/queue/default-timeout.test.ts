import { expect, test } from 'vitest'
import { DAY, HOUR, MINUTE, start } from '../../support/virtual-dure.ts'

const untilAborted = (signal: AbortSignal) =>
  new Promise<void>((resolve) => signal.addEventListener('abort', () => resolve()))

test('a hung job degrades its worker after 15 minutes, and lets other jobs run after an hour', async () => {
  const { dure, logged } = await start()
  const mails = dure.queue<string>('mails')
  const calls: string[] = []
  await mails.work(({ data }) => (calls.push(data) === 1 ? dure.sleep(365 * DAY) : undefined))
  const [hung] = await mails.addMany(['alice', 'bob'])
  const worker = async () => (await dure.health()).workers[0]
  await dure.advance(14 * MINUTE)
  expect(await worker()).toMatchObject({ state: 'running' })
  await dure.advance(45 * MINUTE)
  expect(await worker()).toMatchObject({ state: 'degraded', error: expect.stringContaining(hung!.id) })
  expect(calls).toEqual(['alice'])
  await dure.advance(2 * HOUR)
  expect(calls).toEqual(['alice', 'bob'])
  expect(await mails.get(hung!.id).state()).toMatchObject({ state: 'running', runs: 1 })
  expect(await worker()).toMatchObject({ state: 'degraded' })
  expect(logged('handler-hangs')).toMatchObject([{ isAborted: false }, { isAborted: true }])
})

test('a job of 90 minutes that ignores its signal runs once, keeps its result, and holds back only its key', async () => {
  const { dure } = await start()
  const videos = dure.queue<string, string>('videos', { key: (name) => name[0]!, perKey: { concurrency: 1 } })
  const ended: string[] = []
  await videos.work(async ({ data }) => {
    if (data === 'a1') await dure.sleep(90 * MINUTE)
    ended.push(data)
    return data
  })
  const [long] = await videos.addMany(['a1', 'a2'])
  await dure.advance(MINUTE)
  await videos.add('b1')
  await dure.advance(100 * MINUTE)
  expect(ended).toEqual(['b1', 'a1', 'a2'])
  expect(await videos.get(long!.id).state()).toMatchObject({ state: 'done', runs: 1, result: 'a1' })
  expect((await dure.health()).workers).toMatchObject([{ state: 'running' }])
})

test.for([
  { options: {}, runs: 3 },
  { options: { attempts: 4 }, runs: 4 },
])(
  'a job that returns when its signal aborts is not done, and with $options runs $runs times',
  async ({ options, runs }) => {
    const { dure } = await start()
    const reports = dure.queue('reports')
    await reports.work(({ signal }) => untilAborted(signal), options)
    const { id } = await reports.add(0)
    await dure.advance(5 * HOUR)
    const error = expect.stringContaining('set timeoutMs')
    expect(await reports.get(id).state()).toMatchObject({ state: 'failed', runs, error })
  },
)

test('progress reports restart the default timeout, also for the other jobs of a batch', async () => {
  const { dure, logged } = await start()
  const imports = dure.queue('imports')
  await imports.addMany([1, 2])
  await imports.workMany(
    async ([first, second]) => {
      for (let part = 0; part < 9; part++) await dure.sleep(10 * MINUTE).then(() => first!.report(part))
      second!.signal.throwIfAborted()
    },
    { size: 2 },
  )
  await dure.advance(95 * MINUTE)
  expect(await imports.count()).toMatchObject({ running: 0, delayed: 0, waiting: 0, failed: 0 })
  expect([logged('handler-hangs'), logged('job-failed')]).toEqual([[], []])
})

test.for([
  [{ timeoutMs: Infinity }, {}],
  [{ timeoutMs: 1_000 }, { handlerTimeoutMs: Infinity }],
] as const)(
  'with %j on the worker and %j on the job, a handler has no timeout',
  async ([ofWorker, ofJob]) => {
    const { dure, logged } = await start()
    const backups = dure.queue<number, boolean>('backups')
    await backups.work(({ signal }) => dure.sleep(2 * HOUR).then(() => signal.aborted), ofWorker)
    const { id } = await backups.add(0, ofJob)
    await dure.advance(2 * HOUR + MINUTE)
    expect(await backups.get(id).state()).toMatchObject({ state: 'done', result: false })
    expect(logged('handler-hangs')).toEqual([])
  },
)
