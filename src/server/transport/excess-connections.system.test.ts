import { createServer, type IncomingMessage, request, type Server } from 'node:http'
import { type AddressInfo, connect, type Socket } from 'node:net'
import { text } from 'node:stream/consumers'
import { getRequestListener } from '@hono/node-server'
import { afterEach, beforeEach, expect, test } from 'vitest'
import { createLog } from '../log/log.ts'
import { ExcessConnections } from './excess-connections.ts'

let server: Server
let logged: string[]
let held: Socket

beforeEach(async () => {
  logged = []
  server = createServer(
    getRequestListener((request, { incoming }) =>
      late.respond(request, (incoming as IncomingMessage).socket, () => new Response('served')),
    ),
  )
  const log = createLog({ write: (line) => logged.push(line) })
  const late = new ExcessConnections(server, { clients: 1, others: 1 }, 'http', log)
  await new Promise<void>((resolve) => void server.listen(0, '127.0.0.1', resolve))
  held = await connected()
})

afterEach(() => {
  held.destroy()
  server.close()
  server.closeAllConnections()
})

const port = () => (server.address() as AddressInfo).port

const connected = (): Promise<Socket> =>
  new Promise((resolve) => {
    const socket = connect(port(), '127.0.0.1', () => resolve(socket))
    socket.on('error', () => {})
  })

const get = (path: string, headers: Record<string, string> = {}): Promise<IncomingMessage> =>
  new Promise((resolve, reject) => {
    request({ port: port(), path, agent: false, headers: { ...headers, connection: 'keep-alive' } }, resolve)
      .on('error', reject)
      .end()
  })

test('a client over the connection limit gets an error and may retry; the node still serves its status', async () => {
  const refused = await get('/v1/keys/a')
  expect(refused.statusCode).toBe(503)
  expect(refused.headers).toMatchObject({ connection: 'close', 'retry-after': '1' })
  expect(JSON.parse(await text(refused))).toMatchObject({
    code: 'overloaded',
    outcome: 'failed',
    retryable: true,
  })

  const watching = await get('/v1/watch', { accept: 'text/event-stream' })
  expect(watching.statusCode, "a browser's EventSource asks again after 200 only").toBe(200)
  expect(await text(watching)).toMatch(/^retry: 1000\n\nevent: error\ndata: .*"overloaded"/)

  const told = await get('/readyz')
  expect(told.headers.connection).toBe('close')
  expect(await text(told)).toBe('served')
  expect(logged.filter((line) => line.includes('connections-refused'))).toHaveLength(1)
})

test('connections beyond the overflow allowance are dropped, and closing a connection makes room', async () => {
  const waiting = await connected()
  await expect(get('/readyz')).rejects.toThrow(/ECONNRESET|socket hang up/)
  held.destroy()
  waiting.destroy()
  await expect.poll(async () => (await get('/v1/keys/a')).statusCode).toBe(200)
})
