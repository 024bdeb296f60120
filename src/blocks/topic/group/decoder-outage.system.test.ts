import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import axios from 'axios'
import { describe, expect, test } from 'vitest'
import { z } from 'zod'
import { DureError } from '../../../foundation/errors.ts'
import { isDecoderOutage } from './decoder-outage.ts'

type Client = (url: string, signal?: AbortSignal) => Promise<unknown>

async function errorOf(call: () => unknown): Promise<unknown> {
  try {
    await call()
  } catch (error) {
    return error
  }
  throw new Error('the call did not throw')
}

async function errorFrom(
  registry: RequestListener,
  call: (url: string) => Promise<unknown>,
): Promise<unknown> {
  const server = createServer(registry).listen(0, '127.0.0.1')
  await once(server, 'listening')
  try {
    return await errorOf(() => call(`http://127.0.0.1:${(server.address() as AddressInfo).port}`))
  } finally {
    server.close()
    server.closeAllConnections()
  }
}

const clients: Record<string, Client> = {
  axios: (url, signal) => axios.get(url, { proxy: false, ...(signal && { signal }) }),
  async fetch(url, signal) {
    const response = await fetch(url, { signal: signal ?? null })
    if (!response.ok) throw Object.assign(new Error('no schema'), { status: response.status })
    return response.json()
  },
}

describe.each(Object.entries(clients))('with %s', (_, client) => {
  test.each([
    [408, true],
    [429, true],
    [500, true],
    [503, true],
    [400, false],
    [401, false],
    [404, false],
  ])('whether status %i is an outage: %s', async (status, isOutage) => {
    const error = await errorFrom((_request, response) => response.writeHead(status).end('{}'), client)
    expect(isDecoderOutage(error)).toBe(isOutage)
  })

  test('a connection that is reset is an outage', async () => {
    expect(isDecoderOutage(await errorFrom((request) => request.socket.destroy(), client))).toBe(true)
  })

  test('a request that times out is an outage', async () => {
    const silent = (): void => {}
    expect(isDecoderOutage(await errorFrom(silent, (url) => client(url, AbortSignal.timeout(1))))).toBe(true)
  })
})

/** The shape of the errors of @kafkajs/confluent-schema-registry. */
const confluentError = (status: number, text: string): Error =>
  Object.assign(new Error(`Confluent_Schema_Registry - ${text}`), { name: 'ResponseError', status })

test.each([
  Object.assign(new Error('connect ECONNREFUSED 127.0.0.1:8081'), { code: 'ECONNREFUSED' }),
  new Error('no schema', { cause: Object.assign(new AggregateError([]), { code: 'ECONNREFUSED' }) }),
  new TypeError('fetch failed'),
  new DureError('unavailable', 'the registry is down'),
  confluentError(400, 'Error, status 400: socket hang up'),
  confluentError(503, 'Service unavailable'),
])('%s is an outage', (error) => expect(isDecoderOutage(error)).toBe(true))

test.each<[string, () => unknown]>([
  ['JSON that quotes a network error', () => JSON.parse('ECONNREFUSED fetch failed')],
  ['a record that is too short', () => Buffer.alloc(2).readInt32BE(1)],
  ['invalid UTF-8', () => new TextDecoder('utf-8', { fatal: true }).decode(Uint8Array.of(255))],
  ['a missing field', () => JSON.parse('{}').order.id],
  ['data that Zod rejects', () => z.object({ status: z.string() }).parse({ status: 503 })],
  ['an unknown schema id', () => Promise.reject(confluentError(404, 'Schema 7 not found'))],
  ['a thrown string', () => Promise.reject('timeout')],
])('%s is not an outage', async (_, decode) => expect(isDecoderOutage(await errorOf(decode))).toBe(false))
