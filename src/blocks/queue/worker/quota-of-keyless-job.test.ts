import { expect, test } from 'vitest'
import { testDure } from '../../../entries/testing.ts'

test('a job that gets its key from the worker pays its cost once', async () => {
  await using dure = await testDure()
  const limiter = dure.limiter('calls', { count: 1, perMs: 3_600_000 })
  const job = await dure.queue<string>('mails').add('acme')
  const queue = dure.queue<string>('mails', { key: (tenant) => tenant, perKey: { concurrency: 1 } })
  await queue.work(() => {}, { limiter })
  await dure.advance(60_000)
  expect(await queue.get(job.id).state()).toMatchObject({ state: 'done', key: 'acme', attempts: 1 })
})
