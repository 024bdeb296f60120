import { Hono } from 'hono'
import { expect, test } from 'vitest'
import { testDure } from '../entries/testing.ts'
import { adminApp, idempotent } from './hono.ts'

test('idempotent replays a URL-encoded form that a middleware has parsed', async () => {
  await using dure = await testDure()
  let calls = 0
  const app = new Hono()
    .use((c, next) => c.req.formData().then(next))
    .post('/', idempotent(dure, { callerOf: () => 'public' }), (c) => c.text(`${++calls}`))
  const post = (amount: string) =>
    app.request('/', {
      method: 'POST',
      headers: { 'idempotency-key': 'k' },
      body: new URLSearchParams({ amount }),
    })
  await post('5')
  expect(await (await post('5')).text()).toBe('1')
  expect((await post('6')).status).toBe(422)
})

test('adminApp reports a body of which a middleware kept no copy', async () => {
  await using dure = await testDure()
  const response = await new Hono()
    .use((c, next) => c.req.raw.text().then(next))
    .use('/admin/*', adminApp(dure, { authorize: () => true }))
    .request('/admin/v1/queues/mails/jobs', {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: '{"data":1}',
    })
  expect(await response.text()).toContain('a middleware has consumed the body')
})
