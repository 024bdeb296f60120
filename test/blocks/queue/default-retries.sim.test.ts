import { expect, test } from 'vitest'
import { DAY, fail, HOUR, MINUTE, range, start } from '../../support/virtual-dure.ts'

test('a job that always fails is retried for 23 hours from the start of its first attempt', async () => {
  const { dure, logged } = await start()
  const mails = dure.queue('mails')
  const startsMs: number[] = []
  const troubles: string[] = []
  await mails.work(
    async () => {
      if (startsMs.push(Date.now()) === 1) await dure.sleep(50 * MINUTE)
      fail('503')
    },
    { onTrouble: ({ kind }) => troubles.push(kind) },
  )
  await mails.add(0)
  await dure.advance(DAY)
  expect(Math.round((startsMs.at(-1)! - startsMs[0]!) / MINUTE)).toBe(23 * 60)
  expect(startsMs.length).toBeLessThan(100)
  expect((await mails.count()).failed).toBe(1)
  expect(troubles).toEqual(['failing', 'dead-letter'])
  expect(logged('job-failed').map(({ attempt }) => attempt)).toEqual([1, 2, 4, 8, 16, 32])
  expect((await dure.health()).workers).toMatchObject([{ state: 'running' }])
})

test.for(['queue', 'key'])('a pause of the %s does not use up the time of the retries', async (paused) => {
  const { dure } = await start()
  const hooks = dure.queue('hooks')
  const control = paused === 'key' ? hooks.key('acme') : hooks
  let isUp = false
  await hooks.work(() => void (isUp || fail('503')), { concurrency: 5 })
  await hooks.addMany(range(5), { key: 'acme' })
  await dure.advance(5_000)
  await control.pause()
  await dure.advance(2 * DAY)
  await control.resume()
  await dure.advance(22 * HOUR)
  isUp = true
  await dure.advance(HOUR + MINUTE)
  expect(await hooks.count()).toMatchObject({ failed: 0, delayed: 0, waiting: 0 })
})

test('a snooze starts the time of the retries again', async () => {
  const { dure } = await start()
  const polls = dure.queue('polls', { keepMs: 7 * DAY })
  const startMs = Date.now()
  const failuresAtHours = [1, 30]
  await polls.work((job) => {
    const hours = (Date.now() - startMs) / HOUR
    if (hours >= failuresAtHours[0]!) fail(`502 at hour ${failuresAtHours.shift()}`)
    if (hours < 32) job.snooze(HOUR)
  })
  const { id } = await polls.add(0)
  await dure.advance(34 * HOUR)
  expect(await polls.get(id).state()).toMatchObject({ state: 'done', attempts: 3 })
})

test('attempts are exact, however long they take and however many jobs fail', async () => {
  const { dure } = await start()
  const mails = dure.queue<number>('mails')
  const runs = range(6).map(() => 0)
  await mails.work(({ data }) => fail(`run ${++runs[data]!}`))
  await mails.addMany(range(6), { attempts: 4, backoffMs: 12 * HOUR })
  await dure.advance(2 * DAY)
  expect([runs, (await mails.count()).failed]).toEqual([[4, 4, 4, 4, 4, 4], 6])
})

test('a failure shows at once in the log, the health and the job, and in the metric after a minute', async () => {
  const { dure, logged } = await start()
  const mails = dure.queue('mails')
  await mails.work(() => fail('503'))
  const { id } = await mails.add(0)
  await dure.advance(100)
  expect(logged('job-failed')).toHaveLength(1)
  expect((await dure.health()).workers).toMatchObject([{ state: 'degraded', error: '503' }])
  expect(await mails.get(id).state()).toMatchObject({ state: 'delayed', error: '503' })
  await mails.add(1, { delayMs: HOUR })
  expect(await mails.count()).toMatchObject({ delayed: 2, retrying: 1 })
  expect(await dure.metrics()).not.toContain('state="degraded"')
  await dure.advance(MINUTE)
  expect(await dure.metrics()).toContain('state="degraded"')
  await mails.get(id).cancel()
  await dure.advance(3 * MINUTE)
  expect((await dure.health()).workers).toMatchObject([{ state: 'running' }])
})

test('an outage of 500 jobs logs 20 failures a minute, counts the others, and reports once', async () => {
  const { dure, logged } = await start()
  const mails = dure.queue('mails')
  await mails.addMany(range(500))
  await mails.work(() => fail('503'), { concurrency: 50 })
  await dure.advance(3 * MINUTE)
  expect(logged('job-failed').length).toBeLessThanOrEqual(60)
  expect(logged('job-failed')[20]).toMatchObject({ unlogged: expect.any(Number) })
  expect(logged('failing')).toHaveLength(1)
})

test('outageMs is refused with advice', async () => {
  const { dure } = await start()
  await expect(dure.queue('mails').work(() => {}, { outageMs: 0 } as never)).rejects.toMatchObject({
    code: 'invalid',
    message: expect.stringContaining('retried for 23 hours'),
  })
})
