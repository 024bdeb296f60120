import { expect, test } from 'vitest'
import { testDure } from '../../../entries/testing.ts'
import { parseBody } from '../../transport/request-body.ts'
import { LONG_POLLS_MAX } from './route.ts'
import { callApi } from './testing/call-api.ts'

test('a route calls the library', async () => {
  await using dure = await testDure()
  expect(await callApi(dure)('POST /v1/queues/mails/pause')).toEqual({ status: 200, body: { paused: true } })
  expect((await dure.queue('mails').count()).isPaused).toBe(true)
})

test.for([
  ['POST /v1/queues/2mails/pause', undefined, 400, 'the path is invalid: queue: use up to 63 of'],
  ['POST /v1/queues/mails/pause?key=a', undefined, 400, 'the known names are timeout_ms'],
  ['POST /v1/queues/mails/pause?timeout_ms=1&timeout_ms=2', undefined, 400, 'more than once'],
  ['POST /v1/queues/mails/pause', { key: 'a' }, 400, 'Unrecognized key'],
  ['POST /v1/queues/mails/pause', 'x'.repeat(4 << 20), 413, 'at most 4 MiB'],
  ['GET /v1/queues/mails/pause', undefined, 405, 'use POST'],
] as const)('%s is refused and changes nothing (%#)', async ([request, sent, status, message]) => {
  await using dure = await testDure()
  expect(await callApi(dure)(request, sent)).toMatchObject({
    status,
    body: { outcome: 'failed', message: expect.stringContaining(message) },
  })
  expect((await dure.queue('mails').count()).isPaused).toBe(false)
})

test('a body is refused if parsing would change one of its integers', () => {
  const parse = (json: string) => parseBody(Buffer.from(json), 'application/json')
  expect(() => parse('{"id":9007199254740993}')).toThrow('would be stored as 9007199254740992')
  expect(() => parse('["\\\\",-1234567890123456789]')).toThrow('send it as a string')
  expect(parse('["\\" 9007199254740993",9007199254740991,0.12345678901234567890]')).toHaveLength(3)
  expect(() => parse('['.repeat(2_000) + ']'.repeat(2_000))).toThrow('nested more than')
})

test('long polls beyond the limit are refused, until others end', async () => {
  await using dure = await testDure()
  await dure.queue('mails').add(1, { idempotencyKey: 'a' })
  const call = callApi(dure)
  const client = new AbortController()
  const poll = () => call('GET /v1/queues/mails/jobs/a?wait_ms=60000', undefined, { signal: client.signal })
  const waiting = Array.from({ length: LONG_POLLS_MAX }, poll)
  expect(await poll()).toMatchObject({ status: 503, body: { code: 'overloaded', retryable: true } })
  expect((await call('GET /v1/queues/mails/jobs/a')).status).toBe(200)
  client.abort()
  await Promise.all(waiting)
  expect((await call('GET /v1/queues/mails/jobs/b?wait_ms=1')).status).toBe(404)
})
