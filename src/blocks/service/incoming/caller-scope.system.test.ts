import { hash } from 'node:crypto'
import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { getRequestListener } from '@hono/node-server'
import express from 'express'
import { type FastifyRequest, fastify } from 'fastify'
import { Hono } from 'hono'
import { describe, expect, onTestFinished, test } from 'vitest'
import { Dure } from '../../../app/dure.ts'
import { utf8 } from '../../../foundation/bytes.ts'
import { idempotent as forExpress } from '../../../integrations/express.ts'
import { idempotent as forFastify } from '../../../integrations/fastify.ts'
import { idempotent as forHono } from '../../../integrations/hono.ts'
import { ReferenceModel } from '../../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../../ports/key-value/reference/reference-store.ts'
import { nodeTime } from '../../../runtime/node/node-time.ts'
import { currentCall } from '../call-context.ts'

const DAY_MS = 24 * 60 * 60_000
const KEY = utf8('+request\0\0order-1')
const BODY = '{ "n": 1 }'
/** The row that 0.8.0 stores for `POST /pay` with `BODY`, when `callerOf` returns "alice". */
const sharedRow = (framework: string) => ({
  digest: `POST /pay ${framework === 'hono' ? '10 141rg5l' : '7 1mwjlha'}`,
  caller: '2bd806c97f0e00af1a1fc3328fa763a9269723c8db8fac4f93af71db186d6e90',
  scoped: true,
  by: '+session\u00006hq4zwax5m',
  id: 'eocc7v99io',
  status: 200,
  headers: [['content-type', 'text/plain;charset=UTF-8']],
})

type Pay = () => { readonly status: number; readonly text: string }

const frameworks: Readonly<Record<string, (dure: Dure, pay: Pay) => Promise<RequestListener>>> = {
  async hono(dure, pay) {
    const app = new Hono().use(
      forHono(dure, { callerOf: (c) => c.req.header('x-user'), rerunAfterCrash: true }),
    )
    app.post('/pay', (c) => {
      const { status, text } = pay()
      return c.text(text, status as 200)
    })
    return getRequestListener(app.fetch, { overrideGlobalObjects: false })
  },
  express: async (dure, pay) =>
    express()
      .use(
        express.json(),
        forExpress(dure, {
          callerOf: (request: express.Request) => request.get('x-user'),
          rerunAfterCrash: true,
        }),
      )
      .post('/pay', (_, response) => {
        const { status, text } = pay()
        response.status(status).send(text)
      }),
  async fastify(dure, pay) {
    const app = fastify()
    await app.register(
      forFastify(dure, {
        callerOf: (request: FastifyRequest) => request.raw.headers['x-user']?.toString(),
        rerunAfterCrash: true,
      }),
    )
    app.post('/pay', (_, reply) => {
      const { status, text } = pay()
      return reply.code(status).send(text)
    })
    await app.ready()
    return app.routing
  },
}

describe.each(Object.keys(frameworks))('%s', (name) => {
  async function shop(row?: object, statuses: readonly number[] = []) {
    const { clock, timer } = nodeTime
    const time = { skippedMs: 0 }
    const store = new ReferenceStore(
      new ReferenceModel({ nowMs: () => clock.monotonicMs() + time.skippedMs, timer }),
    )
    if (row !== undefined) await store.put(KEY, utf8(`${JSON.stringify(row)}\nold charge`), { ttlMs: DAY_MS })
    const dure = new Dure(store)
    /** The idempotency key of each run of the handler. */
    const keys: string[] = []
    const pay: Pay = () => ({
      status: statuses[keys.length] ?? 200,
      text: `charge ${keys.push(currentCall()!.idempotencyKey!)}`,
    })
    const server = createServer(await frameworks[name]!(dure, pay)).listen(0, '127.0.0.1')
    await once(server, 'listening')
    onTestFinished(async () => {
      server.close().closeAllConnections()
      await dure.close()
    })
    const send = async (user: string | Record<string, string>, body = BODY) => {
      const response = await fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}/pay`, {
        method: 'POST',
        body,
        headers: {
          'content-type': 'application/json',
          'idempotency-key': 'order-1',
          ...(typeof user === 'string' ? { 'x-user': user } : user),
        },
      })
      const answer = await response.text()
      return response.ok ? answer : response.status
    }
    return { send, keys, store, time }
  }
  const old = sharedRow(name)

  test('each caller has its own keys, also inside the handler', async () => {
    const { send, keys } = await shop()
    const users = ['alice', 'bob', 'carol']
    await Promise.all([...users, ...users].map((user) => send(user)))
    expect([keys.length, new Set(keys).size]).toEqual([3, 3])
    const answers = await Promise.all(users.map((user) => send(user)))
    expect(answers.sort()).toEqual(['charge 1', 'charge 2', 'charge 3'])
    expect([await send('bob', '{}'), keys.length]).toEqual([422, 3])
  })

  test('no header identifies a caller for whom callerOf finds no id', async () => {
    const { send } = await shop()
    const headers = { authorization: 'alice', cookie: 'session=alice' }
    expect([await send('alice'), await send(headers), await send(headers)]).toEqual([
      'charge 1',
      'charge 2',
      409,
    ])
  })

  test('an anonymous request does not block the key of a caller', async () => {
    const { send } = await shop()
    expect([await send({}), await send('alice'), await send({})]).toEqual(['charge 1', 'charge 2', 409])
  })

  test('a shared row of 0.8.0 replays to its caller, and only to its caller, until it expires', async () => {
    const { send, time } = await shop(old)
    expect([await send('alice'), await send('alice', '{"n":2}')]).toEqual(['old charge', 422])
    time.skippedMs = DAY_MS - 60_000
    expect([await send('bob'), await send({}), await send('alice')]).toEqual([
      'charge 1',
      'charge 2',
      'old charge',
    ])
    time.skippedMs = DAY_MS + 1
    expect([await send('bob'), await send('alice'), await send('alice')]).toEqual([
      'charge 1',
      'charge 3',
      'charge 3',
    ])
  })

  test.each([
    ['0.8.0 for an anonymous caller', { scoped: false, caller: '' }],
    ['0.8.0 for the header "authorization: alice"', { scoped: false }],
    ['0.8.0 in a process that crashed', { scoped: false, status: undefined, headers: undefined }],
    ['0.2.0', { scoped: undefined, digest: undefined, print: old.digest }],
  ])('a row without callerOf, stored by %s, is neither replayed nor run again', async (_, fields) => {
    const { send, keys } = await shop({ ...old, ...fields })
    expect([await send('alice'), await send('bob'), await send({}), keys]).toEqual([409, 409, 409, []])
  })

  test('the rerun of a request that crashed in 0.8.0 keeps its idempotency key, also after a 503', async () => {
    const { send, keys } = await shop({ ...old, status: undefined, headers: undefined }, [503])
    expect([await send('alice'), await send('alice'), await send('alice')]).toEqual([
      503,
      'charge 2',
      'charge 2',
    ])
    expect(keys).toEqual(Array(2).fill(hash('sha256', `${old.caller} order-1`)))
  })
})
