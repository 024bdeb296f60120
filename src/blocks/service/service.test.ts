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

/** Servers of one service, each with its handler, registered. */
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

const answers =
  (text: string): Handler =>
  (_, response) =>
    void response.end(text)

test('a service is found by its name, and no more once it has signed off', async () => {
  const url = await listening(createServer((request, response) => void response.end(request.url)))
  const greetings = dure.service('greetings')
  const me = await greetings.register({ url })
  expect(await (await greetings.fetch('/hello?to=alice')).text()).toBe('/hello?to=alice')
  expect(await greetings.instances()).toMatchObject([{ url }])
  await me[Symbol.asyncDispose]()
  await expect(greetings.fetch('/hello')).rejects.toMatchObject({ code: 'unavailable', outcome: 'failed' })
})

test('the typed client of Hono calls through it', async () => {
  const app = new Hono().post('/charge/:id', (c) => c.json({ id: c.req.param('id'), ...c.req.query() }))
  await honoServer('typed', app)
  const client = hc<typeof app>('/', { fetch: dure.service('typed').fetch })
  const request = { param: { id: 'o-1' }, query: { won: '40' } }
  expect(await (await client.charge[':id'].$post(request)).json()).toEqual({ id: 'o-1', won: '40' })
})

test('one of three that dies without a word costs no caller an error', async () => {
  const [dying] = await instances('three', [answers('a'), answers('b'), answers('c')])
  const three = dure.service('three')
  for (let i = 0; i < 300; i++) {
    if (i === 100) {
      dying!.closeAllConnections()
      dying!.close()
    }
    expect((await three.fetch('/')).status).toBe(200)
  }
})

test('one that fails at once is not taken for the fastest', async () => {
  let failures = 0
  await instances('uneven', [
    (_, response) => {
      failures++
      response.writeHead(500).end()
    },
    answers('b'),
    answers('c'),
  ])
  for (let i = 0; i < 200; i++) await dure.service('uneven').fetch('/', { method: 'POST' })
  expect(failures).toBeLessThan(20)
})

test('a request that may have had its effect is sent again only if it may have it twice', async () => {
  const effects: (string | undefined)[] = []
  const losesAnswer: Handler = (request) => {
    effects.push(request.method)
    request.socket.destroy()
  }
  await instances('lossy', [losesAnswer])
  const lossy = dure.service('lossy')
  const lost = { code: 'unavailable', outcome: 'unknown' }
  await expect(lossy.fetch('/', { method: 'POST', body: '1' })).rejects.toMatchObject(lost)
  await expect(lossy.fetch('/', { method: 'PUT', body: '1' })).rejects.toMatchObject(lost)
  expect(effects).toEqual(['POST', 'PUT', 'PUT', 'PUT'])
})

test('what may have had its effect at the first try is no failure, although the last one reached nobody', async () => {
  const [server] = await instances('vanishing', [
    (request) => {
      server!.close()
      request.socket.destroy()
    },
  ])
  const lost = { code: 'unavailable', outcome: 'unknown' }
  await expect(dure.service('vanishing').fetch('/', { method: 'PUT' })).rejects.toMatchObject(lost)
})

test('a call ends as soon as its signal fires, also while it waits for the store', async () => {
  const { dure: cutOff, store } = process()
  store.cursor = () => new Promise(() => {})
  const signal = AbortSignal.timeout(10)
  const call = cutOff.service('greetings').fetch('/', { signal, timeoutMs: 60_000 })
  await expect(call).rejects.toMatchObject({ name: 'TimeoutError' })
  await cutOff.close()
})

test('a request with a key has its effect once, although its answer was lost, and the same answer comes again', async () => {
  let effects = 0
  let lost = 0
  const app = new Hono<{ Bindings: { readonly incoming: IncomingMessage } }>()
  app.use(async (c, next) => {
    await next()
    if (lost++ === 0) c.env.incoming.socket.destroy()
  })
  app.use(idempotent(dure))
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

test('of equal requests at once one is answered; after a death in between nobody is told that nothing happened', async () => {
  const dying = process()
  let effects = 0
  const app = new Hono()
  app.use(idempotent(dying.dure))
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
  next.use(idempotent(dure))
  next.post('/', (c) => c.text(`${++effects}`))
  const after = await send(next)
  expect([after.status, after.headers.get('retry-after')]).toEqual([409, null])
  expect(await after.text()).toContain('it may have had its effect')
  expect(effects).toBe(1)
})

test('only the outermost caller tries again, within the time that it has', async () => {
  const left: number[] = []
  let calls = 0
  const middle = new Hono()
  middle.use(idempotent(dure))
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
  const answer = await dure.service('middle').fetch('/', { timeoutMs: 2_000 })
  expect([answer.status, calls]).toEqual([503, 3])
  expect(left[0]).toBeLessThanOrEqual(1_000)
  expect(Math.max(...left)).toBeLessThanOrEqual(2_000)
})

test('a kept connection that the server ends just as a request comes costs a harmless call no error', async () => {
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
  // The caller cannot know whether the server has read it.
  const posting = async (): Promise<void> => {
    for (const before = resets; resets === before; ) await call('POST')
  }
  await expect(posting()).rejects.toMatchObject({ outcome: 'unknown' })
})

test('a caller ends an idle connection by itself, where the server has said how long it keeps one', async () => {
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

test('an instance that loses its lease gets no new calls, and answers those that it has', async () => {
  const busy = process()
  const held: ServerResponse[] = []
  const url = await listening(createServer((_, response) => void held.push(response)))
  await busy.dure.service('busy').register({ url })
  const running = dure.service('busy').fetch('/', { method: 'POST', timeoutMs: 60_000 })
  await expect.poll(() => held.length).toBe(1)
  await busy.dure.close()
  await expect.poll(() => dure.service('busy').instances()).toEqual([])
  await expect(dure.service('busy').fetch('/')).rejects.toThrow('no process serves busy')
  held[0]!.end('done')
  expect([await (await running).text(), held.length]).toEqual(['done', 1])
})

test('a call to an instance that hangs ends', async () => {
  await instances('hanging', [() => {}])
  await expect(dure.service('hanging').fetch('/', { timeoutMs: 100 })).rejects.toMatchObject({
    code: 'timeout',
  })
})

test('a call says how the last instance failed, although that has left the list by then', async () => {
  const server = createServer(({ socket }) => void me[Symbol.asyncDispose]().then(() => socket.destroy()))
  const me = await dure.service('leaving').register({ url: await listening(server) })
  await expect(dure.service('leaving').fetch('/')).rejects.toThrow('cannot be reached')
})

test('a deadline holds at a service whose clock is an hour ahead', async () => {
  const hourMs = 3_600_000
  const clock = { monotonicMs: () => performance.now() + hourMs, wallMs: () => Date.now() + hourMs }
  await using ahead = new Dure(new ReferenceStore(model), { ...nodeTime, clock })
  await honoServer(
    'ahead',
    new Hono().use(idempotent(ahead)).post('/', (c) => c.json(currentCall()!.leftMs)),
  )
  const answer = await dure.service('ahead').fetch('/', { method: 'POST', timeoutMs: 30_000 })
  expect(await answer.json()).toSatisfy((leftMs: number) => leftMs > 0 && leftMs <= 30_000)
})

test('a service that is down is sent a fifth more requests than there are calls, and ten a second', () => {
  let requests = 0
  return inVirtualTime(
    async ({ start, runtime }) => {
      const down = start().dure.service('down')
      await down.register({ url: 'http://down' })
      const beganMs = runtime.clock.monotonicMs()
      const call = async (): Promise<void> => {
        for (let i = 0; i < 10; i++) await down.fetch('/')
      }
      await Promise.all(Array.from({ length: 50 }, call))
      expect(requests).toBeGreaterThan(550)
      expect(requests).toBeLessThanOrEqual(1.2 * 500 + 10 + (runtime.clock.monotonicMs() - beganMs) / 100)
    },
    async () => new Response(`${++requests}`, { status: 503 }),
  )
})

test('a process whose lease was lost is listed again', async () => {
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

test('what makes no sense is refused with what there is', async () => {
  await expect(dure.service('x').register({ url: '127.0.0.1:3000' })).rejects.toThrow(
    'such as "http://127.0.0.1:3000"',
  )
  await expect(dure.service('x').fetch('http://other/')).rejects.toThrow(
    'give a path such as "/charge", or http://x/charge',
  )
  expect(() => dure.service('My Service')).toThrow('use up to 63 of a-z')
})
