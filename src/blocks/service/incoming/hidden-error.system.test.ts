import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { getRequestListener } from '@hono/node-server'
import express from 'express'
import * as fc from 'fast-check'
import { fastify } from 'fastify'
import { Hono } from 'hono'
import { describe, expect, onTestFinished, test } from 'vitest'
import { Dure } from '../../../app/dure.ts'
import { utf8 } from '../../../foundation/bytes.ts'
import { DureError } from '../../../foundation/errors.ts'
import * as forExpress from '../../../integrations/express.ts'
import * as forFastify from '../../../integrations/fastify.ts'
import * as forHono from '../../../integrations/hono.ts'
import { ReferenceModel } from '../../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../../ports/key-value/reference/reference-store.ts'
import { nodeTime } from '../../../runtime/node/node-time.ts'
import { recordingLogger } from '../../core/testing/recording-logger.ts'
import type { Holder } from '../../reservation/hold-handler.ts'

const { clock, timer } = nodeTime

function client() {
  const store = new ReferenceStore(new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer }))
  const logger = recordingLogger()
  const dure = new Dure(store, nodeTime, { logger })
  onTestFinished(() => dure.close())
  return { store, logger, dure }
}

async function serve(listener: RequestListener) {
  const server = createServer(listener)
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  onTestFinished(() => void server.close().closeAllConnections())
  return (headers: Record<string, string>) =>
    fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}/`, { method: 'POST', headers })
}

const frameworks: Readonly<Record<string, (dure: Dure, holder: Holder) => Promise<RequestListener>>> = {
  async hono(dure, holder) {
    const app = new Hono()
      .use(forHono.idempotent(dure, { callerOf: () => 'public' }))
      .post('/', forHono.participant(dure, holder))
    return getRequestListener(app.fetch, { overrideGlobalObjects: false })
  },
  express: async (dure, holder) =>
    express().use(
      forExpress.idempotent(dure, { callerOf: () => 'public' }),
      forExpress.participant(dure, holder),
    ),
  async fastify(dure, holder) {
    const app = fastify()
    await app.register(forFastify.idempotent(dure, { callerOf: () => 'public' }))
    await app.post('/', forFastify.participant(dure, holder)).ready()
    return app.routing
  },
}

const seen = async (response: Response) => [
  response.status,
  response.headers.get('retry-after'),
  await response.text(),
]
const problem = (status: number, detail: string) => JSON.stringify({ status, detail })

describe.each(Object.keys(frameworks))('on %s, an external caller', (name) => {
  const throwing = (error: unknown): Holder => {
    const fail = () => Promise.reject(error)
    return { try: fail, confirm: fail, cancel: fail }
  }

  test.each([
    [new DureError('forbidden', 'secret'), 500, null, 'Internal Server Error'],
    [new TypeError('secret'), 500, null, 'Internal Server Error'],
    [new DureError('unavailable', 'secret'), 503, '1', 'Service Unavailable'],
  ])('does not learn why idempotent() failed with %s', async (error, status, retryAfter, text) => {
    const { dure, store, logger } = client()
    const send = await serve(await frameworks[name]!(dure, throwing(error)))
    store.commit = () => Promise.reject(error)
    expect(await seen(await send({ 'idempotency-key': 'k' }))).toEqual([
      status,
      retryAfter,
      problem(status, text),
    ])
    const entry = { event: 'request-failed', where: 'idempotent', message: expect.stringContaining('secret') }
    expect(logger.entries).toContainEqual(expect.objectContaining(entry))
  })

  test.each([
    ['forbidden', 500, 'Internal Server Error'],
    ['overloaded', 503, 'Service Unavailable'],
    ['invalid', 409, 'Conflict'],
  ] as const)('does not learn why a participant failed with %s', async (code, status, text) => {
    const { dure, logger } = client()
    const send = await serve(await frameworks[name]!(dure, throwing(new DureError(code, 'secret'))))
    expect(await seen(await send({ 'dure-hold': 'k', 'dure-phase': 'try' }))).toEqual([status, null, text])
    expect(logger.entries).toMatchObject([
      { where: 'participant', message: expect.stringContaining('secret') },
    ])
  })
})

test('a malformed request record is logged, and affects only its key', async () => {
  const { dure, store, logger } = client()
  const send = await serve(
    express().use(
      forExpress.idempotent(dure, { callerOf: () => 'public' }),
      (_, response) => void response.end(),
    ),
  )
  await store.put(utf8('+request\0\0bad'), utf8('null'))
  expect((await send({ 'idempotency-key': 'bad' })).status).toBe(500)
  expect((await send({ 'idempotency-key': 'good', 'dure-service': 's'.repeat(2_000) })).status).toBe(200)
  expect(logger.entries).toMatchObject([{ err: { code: 'corrupt' } }])
})

test('a response that cannot be stored is still sent, and the error is logged', async () => {
  const { dure, store, logger } = client()
  const app = new Hono().use(forHono.idempotent(dure, { callerOf: () => 'public' })).post('/', (c) => {
    store.put = () => Promise.reject(new DureError('forbidden', 'the role was revoked'))
    return c.text('done')
  })
  expect((await app.request('/', { method: 'POST', headers: { 'idempotency-key': 'k' } })).status).toBe(200)
  await expect.poll(logger.events).toEqual(['response-not-stored'])
})

test('a handler may reuse its buffer, and the caller may change the options, without changing a response', async () => {
  const { dure } = client()
  let chunks: readonly Uint8Array[] = []
  const options = { callerOf: () => 'alice' }
  const send = await serve(
    express().use(forExpress.idempotent(dure, options), async (_, response) => {
      for (const chunk of chunks) {
        await new Promise((written) => response.write(chunk, written))
        chunk.fill(0)
      }
      response.end()
    }),
  )
  let keys = 0
  const property = fc.property(fc.array(fc.uint8Array({ minLength: 1 })), async (given) => {
    chunks = given.map((chunk) => chunk.slice())
    const headers = { 'idempotency-key': `k${++keys}` }
    for (const caller of ['bob', 'carol']) {
      options.callerOf = () => caller
      expect(Buffer.from(await (await send(headers)).arrayBuffer())).toEqual(Buffer.concat(given))
    }
  })
  await fc.assert(property, { seed: 1, numRuns: 15 })
})
