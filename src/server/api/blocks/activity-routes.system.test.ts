import { expect, test } from 'vitest'
import { Dure } from '../../../app/dure.ts'
import { ReferenceModel } from '../../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../../ports/key-value/reference/reference-store.ts'
import type { QueueActivityResponse } from './activity-routes.ts'
import { callApi } from './testing/call-api.ts'

test('the activity of a queue has its attempts, its busiest keys and its backlogs', async () => {
  await using dure = new Dure(new ReferenceStore(new ReferenceModel()))
  const call = callApi(dure)
  const empty = await call('GET /v1/queues/mails/activity')
  expect(empty.body.total).toEqual({
    done: 0,
    failed: 0,
    wait: null,
    run: null,
  } satisfies QueueActivityResponse['total'])

  const mails = dure.queue('mails')
  const worker = await mails.work(() => undefined)
  await (await mails.add(1, { key: 'alice' })).result()
  await worker.close()
  await mails.addMany([2, 3], { key: 'bob' })
  const { body } = await call('GET /v1/queues/mails/activity')
  expect(body.minutes).toHaveLength(60)
  expect(body).toMatchObject({
    total: { done: 1, failed: 0, run: { median_ms: expect.any(Number) } },
    busiest_keys: [{ key: 'alice', done: 1, failed: 0 }],
    backlog_keys: [{ key: 'bob', jobs: 2, is_partial: false }],
    is_backlog_partial: false,
  })
})
