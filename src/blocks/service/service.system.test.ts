import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { serve } from '@hono/node-server'
import { Hono } from 'hono'
import { hc } from 'hono/client'
import { afterAll, expect, test } from 'vitest'
import { Dure } from '../../app/dure.ts'
import { idempotent } from '../../integrations/hono.ts'
import type { Lease } from '../../ports/key-value/lease.ts'
import { ReferenceModel } from '../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../ports/key-value/reference/reference-store.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'
import { currentCall } from './call-context.ts'

const model = new ReferenceModel({
  nowMs: () => nodeTime.clock.monotonicMs(),
  timer: (delayMs, fire) => nodeTime.timer(delayMs, fire),
})
const process = (): { readonly dure: Dure; readonly store: ReferenceStore } => {
  const store = new ReferenceStore(model)
  return { store, dure: new Dure(store) }
}
const { dure } = process()
const servers: Server[] = []
afterAll(async () => {
  for (const server of servers) server.closeAllConnections()
  for (const server of servers) server.close()
  await dure.close()
})

type Handler = (request: IncomingMessage, response: ServerResponse) => void

async function listening(server: Server): Promise<string> {
  servers.push(server)
  if (!server.listening)
    await new Promise((resolve) => server.listen(0, '127.0.0.1', () => resolve(undefined)))
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

/** Starts and registers one instance of the service for each handler. */
async function instances(service: string, handlers: readonly Handler[]): Promise<readonly Server[]> {
  const made = handlers.map((handler) => createServer(handler))
  for (const server of made) await dure.service(service).register({ url: await listening(server) })
  return made
}

async function honoServer(service: string, app: { readonly fetch: unknown }): Promise<void> {
  const server = serve({ fetch: app.fetch as Hono['fetch'], port: 0, hostname: '127.0.0.1' }) as Server
  if (!server.listening) await new Promise((resolve) => server.once('listening', resolve))
  await dure.service(service).register({ url: await listening(server) })
}

const respondsWith =
  (text: string): Handler =>
  (_, response) =>
    void response.end(text)

test('a service is discovered by name until its instance deregisters', async () => {
  const url = await listening(createServer((request, response) => void response.end(request.url)))
  const greetings = dure.service('greetings')
  const me = await greetings.register({ url })
  expect(await (await greetings.fetch('/hello?to=alice')).text()).toBe('/hello?to=alice')
  expect(await greetings.instances()).toMatchObject([{ url }])
  await me[Symbol.asyncDispose]()
  await expect(greetings.fetch('/hello')).rejects.toMatchObject({ code: 'unavailable', outcome: 'failed' })
})

test('service.fetch works as the transport of the typed Hono client', async () => {
  const app = new Hono().post('/charge/:id', (c) => c.json({ id: c.req.param('id'), ...c.req.query() }))
  await honoServer('typed', app)
  const client = hc<typeof app>('/', { fetch: dure.service('typed').fetch })
  const request = { param: { id: 'o-1' }, query: { won: '40' } }
  expect(await (await client.charge[':id'].$post(request)).json()).toEqual({ id: 'o-1', won: '40' })
})

test('callers see no error when one of three instances crashes without deregistering', async () => {
  const [dying] = await instances('three', [respondsWith('a'), respondsWith('b'), respondsWith('c')])
  const three = dure.service('three')
  for (let i = 0; i < 300; i++) {
    if (i === 100) {
      dying!.closeAllConnections()
      dying!.close()
    }
    expect((await three.fetch('/')).status).toBe(200)
  }
})

test('the load balancer does not prefer an instance that fails fast', async () => {
  let failures = 0
  await instances('uneven', [
    (_, response) => {
      failures++
      response.writeHead(500).end()
    },
    respondsWith('b'),
    respondsWith('c'),
  ])
  for (let i = 0; i < 200; i++) await dure.service('uneven').fetch('/', { method: 'POST' })
  expect(failures).toBeLessThan(20)
})

test('a request that may have taken effect is retried only if its method is idempotent', async () => {
  const effects: (string | undefined)[] = []
  const dropsResponse: Handler = (request) => {
    effects.push(request.method)
    request.socket.destroy()
  }
  await instances('lossy', [dropsResponse])
  const lossy = dure.service('lossy')
  const lost = { code: 'unavailable', outcome: 'unknown' }
  await expect(lossy.fetch('/', { method: 'POST', body: '1' })).rejects.toMatchObject(lost)
  await expect(lossy.fetch('/', { method: 'PUT', body: '1' })).rejects.toMatchObject(lost)
  expect(effects).toEqual(['POST', 'PUT', 'PUT', 'PUT'])
})

test('the outcome is unknown if the first attempt may have taken effect, even if the last one was never sent', async () => {
  const [server] = await instances('vanishing', [
    (request) => {
      server!.close()
      request.socket.destroy()
    },
  ])
  const lost = { code: 'unavailable', outcome: 'unknown' }
  await expect(dure.service('vanishing').fetch('/', { method: 'PUT' })).rejects.toMatchObject(lost)
})

test('a call rejects as soon as its signal aborts, even while it waits for the store', async () => {
  const { dure: cutOff, store } = process()
  store.cursor = () => new Promise(() => {})
  const signal = AbortSignal.timeout(10)
  const call = cutOff.service('greetings').fetch('/', { signal, timeoutMs: 60_000 })
  await expect(call).rejects.toMatchObject({ name: 'TimeoutError' })
  await cutOff.close()
})

test('a request with an idempotency key takes effect once, and a lost response is replayed', async () => {
  let effects = 0
  let lost = 0
  const app = new Hono<{ Bindings: { readonly incoming: IncomingMessage } }>()
  app.use(async (c, next) => {
    await next()
    if (lost++ === 0) c.env.incoming.socket.destroy()
  })
  app.use(idempotent(dure, { callerOf: () => 'public' }))
  app.post('/charge', async (c) => {
    const { amount } = await c.req.json<{ amount: number }>()
    return c.json({ charged: amount, number: ++effects }, 201)
  })
  await honoServer('payments', app)
  const payments = dure.service('payments')
  const charge = (body: object) =>
    payments.fetch('/charge', { method: 'POST', body: JSON.stringify(body), idempotencyKey: 'o-17' })
  const first = await charge({ amount: 40 })
  expect([first.status, first.headers.get('idempotency-replayed')]).toEqual([201, 'true'])
  expect([await first.json(), lost]).toEqual([{ charged: 40, number: 1 }, 2])
  expect((await charge({ amount: 41 })).status).toBe(422)
  expect(effects).toBe(1)
})

test('only one of several concurrent duplicates is handled, and a retry after a crash gets a 409', async () => {
  const dying = process()
  let effects = 0
  const app = new Hono()
  app.use(idempotent(dying.dure, { callerOf: () => 'public' }))
  app.post('/', () => {
    effects++
    return new Promise<Response>(() => {})
  })
  const send = (on: Hono) => on.request('/', { method: 'POST', headers: { 'idempotency-key': 'k' } })
  void send(app)
  await expect.poll(() => effects).toBe(1)
  const others = await Promise.all(Array.from({ length: 50 }, () => send(app)))
  expect(new Set(others.map(({ status, headers }) => `${status} ${headers.get('retry-after')}`))).toEqual(
    new Set(['409 1']),
  )
  await dying.dure.close()
  const next = new Hono()
  next.use(idempotent(dure, { callerOf: () => 'public' }))
  next.post('/', (c) => c.text(`${++effects}`))
  const after = await send(next)
  expect([after.status, after.headers.get('retry-after')]).toEqual([409, null])
  expect(await after.text()).toContain('may have taken effect')
  expect(effects).toBe(1)
})

test('each caller in a chain retries, within the deadline of the first', async () => {
  const left: number[] = []
  let calls = 0
  const middle = new Hono()
  middle.use(idempotent(dure, { callerOf: () => 'public' }))
  middle.get('/', async (c) => {
    left.push(currentCall()!.leftMs)
    return c.text('', (await dure.service('last').fetch('/')).status as 503)
  })
  await honoServer('middle', middle)
  await instances('last', [
    (_, response) => {
      calls++
      response.writeHead(503).end()
    },
  ])
  const response = await dure.service('middle').fetch('/', { timeoutMs: 2_000 })
  expect([response.status, calls]).toEqual([503, 9])
  expect(Math.max(...left)).toBeLessThanOrEqual(2_000)
})

test('an idempotent call is retried when the server resets a keep-alive connection', async () => {
  const used = new WeakSet<object>()
  let resets = 0
  await instances('idle', [
    ({ socket }, response) => {
      if (!used.has(socket)) return void response.end(() => used.add(socket))
      resets++
      socket.resetAndDestroy()
    },
  ])
  const call = async (method: string) => (await dure.service('idle').fetch('/', { method })).text()
  while (resets < 3) expect(await call('GET')).toBe('')
  // Send POSTs until one hits a connection reset. Its outcome must be `unknown`, because the caller cannot know whether
  // the server read the request.
  const posting = async (): Promise<void> => {
    for (const before = resets; resets === before;) await call('POST')
  }
  await expect(posting()).rejects.toMatchObject({ outcome: 'unknown' })
})

test('the client closes an idle connection according to the keep-alive timeout of the server', async () => {
  let isEnded = false
  const [server] = await instances('keeping', [
    ({ socket }, response) => {
      socket.once('end', () => (isEnded = true))
      response.writeHead(200, { connection: 'keep-alive', 'keep-alive': 'timeout=1' }).end()
    },
  ])
  server!.keepAliveTimeout = 0
  await (await dure.service('keeping').fetch('/')).text()
  await expect.poll(() => isEnded).toBe(true)
})

test('an instance that closes its client gets no new calls, and completes those in flight', async () => {
  const busy = process()
  const held: ServerResponse[] = []
  const url = await listening(createServer((_, response) => void held.push(response)))
  await busy.dure.service('busy').register({ url })
  const running = dure.service('busy').fetch('/', { method: 'POST', timeoutMs: 60_000 })
  await expect.poll(() => held.length).toBe(1)
  await busy.dure.close()
  await expect.poll(() => dure.service('busy').instances()).toEqual([])
  await expect(dure.service('busy').fetch('/', { timeoutMs: 500 })).rejects.toThrow('no process serves busy')
  held[0]!.end('done')
  expect([await (await running).text(), held.length]).toEqual(['done', 1])
})

test('a call to an instance that hangs times out', async () => {
  await instances('hanging', [() => {}])
  await expect(dure.service('hanging').fetch('/', { timeoutMs: 100 })).rejects.toMatchObject({
    code: 'timeout',
  })
})

test('a call reports the error of the last instance, even if that has since deregistered', async () => {
  const server = createServer(({ socket }) => void me[Symbol.asyncDispose]().then(() => socket.destroy()))
  const me = await dure.service('leaving').register({ url: await listening(server) })
  await expect(dure.service('leaving').fetch('/')).rejects.toThrow('cannot be reached')
})

test('deadline propagation works when the clock of the service is an hour ahead', async () => {
  const hourMs = 3_600_000
  const clock = { monotonicMs: () => performance.now() + hourMs, wallMs: () => Date.now() + hourMs }
  await using ahead = new Dure(new ReferenceStore(model), { ...nodeTime, clock })
  await honoServer(
    'ahead',
    new Hono()
      .use(idempotent(ahead, { callerOf: () => 'public' }))
      .post('/', (c) => c.json(currentCall()!.leftMs)),
  )
  const response = await dure.service('ahead').fetch('/', { method: 'POST', timeoutMs: 30_000 })
  expect(await response.json()).toSatisfy((leftMs: number) => leftMs > 0 && leftMs <= 30_000)
})

test('the retry budget limits retries to 20% of the calls plus ten per second', () => {
  let requests = 0
  return inVirtualTime(
    async ({ start, runtime }) => {
      const down = start().dure.service('down')
      await down.register({ url: 'http://down' })
      const startMs = runtime.clock.monotonicMs()
      const call = async (): Promise<void> => {
        for (let i = 0; i < 10; i++) await down.fetch('/')
      }
      await Promise.all(Array.from({ length: 50 }, call))
      expect(requests).toBeGreaterThan(550)
      expect(requests).toBeLessThanOrEqual(1.2 * 500 + 10 + (runtime.clock.monotonicMs() - startMs) / 100)
    },
    async () => new Response(`${++requests}`, { status: 503 }),
  )
})

test('an instance registers again after its lease was lost', async () => {
  const paused = process()
  const leases: Lease[] = []
  const lease = paused.store.lease.bind(paused.store)
  paused.store.lease = async (options) => {
    const taken = await lease(options)
    leases.push(taken)
    return taken
  }
  const orders = dure.service('orders')
  await paused.dure.service('orders').register({ url: 'http://127.0.0.1:3000' })
  const [before] = await orders.instances()
  await leases[0]!.release()
  await expect.poll(async () => (await orders.instances()).map(({ url }) => url)).toEqual([before!.url])
  expect(leases).toHaveLength(2)
  await paused.dure.close()
})

test('invalid URLs and names are rejected with advice', async () => {
  await expect(dure.service('x').register({ url: '127.0.0.1:3000' })).rejects.toThrow(
    'such as "http://127.0.0.1:3000"',
  )
  await expect(dure.service('x').fetch('http://other/')).rejects.toThrow(
    'use a path such as "/charge", or http://x/charge',
  )
  expect(() => dure.service('My Service')).toThrow('use up to 63 of a-z')
})
