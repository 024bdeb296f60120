import { expect, test } from 'vitest'
import { fail, HOUR, MINUTE, range, start } from './helpers.ts'

test('jobs that have already become dead letters do not open the circuit breaker', async () => {
  const { dure, logged } = await start()
  const tasks = dure.queue<number, unknown>('tasks')
  let runs = 0
  await tasks.work(() => fail(`run ${++runs}`))
  for (const index of range(6)) await tasks.add(index, { attempts: 2 }).then(() => dure.advance(MINUTE))
  expect([runs, logged('resting')]).toEqual([12, []])
})

test('a broken kind of job does not hold back the retries of another kind', async () => {
  const { dure } = await start()
  const tasks = dure.queue<number, unknown>('tasks')
  let mails = 0
  await tasks.work(({ name }) => (name === 'broken' || ++mails < 3) && fail())
  await tasks.addMany(range(6), { name: 'broken' })
  await dure.advance(20 * MINUTE)
  await tasks.add(0, { name: 'mail', backoffMs: 1_000 })
  await dure.advance(3_000)
  expect(mails).toBe(3)
})

test('a job with attempts of its own is protected in an outage, even if its worker has one attempt', async () => {
  const { dure } = await start()
  const mails = dure.queue<number, unknown>('mails')
  let isDown = true
  await mails.work(() => isDown && fail(), { attempts: 1 })
  await mails.addMany(range(20), { attempts: 5 })
  await dure.advance(2 * MINUTE)
  isDown = false
  await dure.advance(HOUR)
  expect(await mails.count()).toMatchObject({ waiting: 0, failed: 0 })
})
