/** Services that call each other through `idempotent`, on a simulated network. */
import { Hono } from 'hono'
import { expect, test } from 'vitest'
import type { Dure } from '../../app/dure.ts'
import { idempotent } from '../../integrations/hono.ts'
import { inVirtualTime, type Processes } from '../core/testing/in-virtual-time.ts'
import { currentCall } from './call-context.ts'
import { ResiliencePolicy } from './resilience-policy.ts'

interface Network extends Processes {
  readonly dure: Dure
  /** Starts an instance in a process of its own. After `closeServer`, requests to it find their connection reset. */
  serve(
    service: string,
    handler: (dure: Dure) => Response | Promise<Response>,
    options?: { readonly rerunAfterCrash: boolean },
  ): Promise<{ readonly dure: Dure; readonly registration: AsyncDisposable; closeServer(): void }>
}

const LATENCY_MS = 5

function onNetwork(run: (network: Network) => Promise<void>): Promise<void> {
  const apps = new Map<string, Hono>()
  let sleep: Processes['sleep']
  let count = 0
  return inVirtualTime(
    (processes) => {
      sleep = processes.sleep
      const serve: Network['serve'] = async (service, handler, options) => {
        const { dure } = processes.start()
        const host = `i${count++}.test`
        const app = new Hono()
          .use(idempotent(dure, { callerOf: () => 'public', ...options }))
          .all('/', () => handler(dure))
        app.onError((error, c) => c.text(error.message, 500))
        apps.set(host, app)
        const registration = await dure.service(service).register({ url: `http://${host}` })
        return { dure, registration, closeServer: () => void apps.delete(host) }
      }
      return run({ ...processes, dure: processes.start().dure, serve })
    },
    async (url, init, timeoutMs) => {
      await sleep(LATENCY_MS)
      const app = apps.get(new URL(url).host)
      if (app === undefined) throw Object.assign(new Error('reset'), { code: 'ECONNRESET' })
      const response = await Promise.race([
        app.request(url, init),
        sleep(Math.max(0, timeoutMs - LATENCY_MS)),
      ])
      if (response === undefined) throw new DOMException('timed out', 'TimeoutError')
      return response
    },
  )
}

const withStatus = (status: number): Response => new Response(String(status), { status })
const order = { method: 'POST', idempotencyKey: 'o-1' }

test('an order with a key survives one 503 of a dependency', () =>
  onNetwork(async ({ dure, serve }) => {
    let calls = 0
    await serve('stock', () => withStatus(calls++ === 0 ? 503 : 200))
    await serve('orders', async (own) => withStatus((await own.service('stock').fetch('/')).ok ? 200 : 500))
    expect([(await dure.service('orders').fetch('/', order)).status, calls]).toEqual([200, 2])
  }))

test('a guard makes all its attempts in a request that its caller may retry', () =>
  onNetwork(async ({ dure, serve, runtime }) => {
    let attempts = 0
    const policy = new ResiliencePolicy(runtime, () => Promise.reject(new Error(`${++attempts}`)), {
      attempts: 3,
    })
    await serve('orders', () => policy.call([]).then(() => withStatus(200)))
    await dure.service('orders').fetch('/', order)
    expect(attempts).toBe(3)
  }))

test('retry budgets keep the load at the end of a chain of three calls below twice the normal load', () =>
  onNetwork(async ({ dure, serve, sleep }) => {
    const [seconds, perSecond] = [5, 200]
    let requests = 0
    await serve('c', () => {
      requests++
      return withStatus(503)
    })
    await serve('b', (own) => own.service('c').fetch('/'))
    await serve('a', (own) => own.service('b').fetch('/'))
    const calls: Promise<Response>[] = []
    while (calls.length < seconds * perSecond) {
      calls.push(dure.service('a').fetch('/'))
      await sleep(1_000 / perSecond)
    }
    expect(new Set((await Promise.all(calls)).map(({ status }) => status))).toEqual(new Set([503]))
    // Each hop adds a fifth, and ten per second. Without budgets, the load would be 27 times as high.
    expect(requests / calls.length).toBeGreaterThan(1.2 ** 3)
    expect(requests / calls.length).toBeLessThan(2)
  }))

test("the caller's timeout cuts neither the nested calls nor the signal of a request with a key", () =>
  onNetwork(async ({ dure, serve, sleep }) => {
    let charges = 0
    await serve('payments', () => sleep(6_000).then(() => new Response(`charge ${++charges}`)))
    await serve('orders', (own) =>
      own
        .service('payments')
        .fetch('/', { method: 'POST', timeoutMs: 30_000, signal: currentCall()!.signal }),
    )
    const orders = dure.service('orders')
    await expect(orders.fetch('/', order)).rejects.toMatchObject({ code: 'timeout', outcome: 'unknown' })
    await sleep(6_000)
    expect([await (await orders.fetch('/', order)).text(), charges]).toEqual(['charge 1', 1])
  }))

test.for([
  [undefined, 5],
  ['o-1', 65],
] as const)('a handler with the key %s has %i seconds, and its caller waits 5', ([idempotencyKey, seconds]) =>
  onNetwork(async ({ dure, serve }) => {
    await serve('orders', () => {
      const { leftMs, callerLeftMs } = currentCall()!
      return Response.json([leftMs, callerLeftMs].map((ms) => Math.round(ms / 1_000)))
    })
    const response = await dure
      .service('orders')
      .fetch('/', { method: 'POST', ...(idempotencyKey && { idempotencyKey }) })
    expect(await response.json()).toEqual([seconds, 5])
  }),
)

test.for([
  [false, [500, 422, 500, 500]],
  [true, [500, 422, 400, 400]],
] as const)(
  'with rerunAfterCrash %s, the repeats of a failed request get %j',
  ([rerunAfterCrash, expected]) =>
    onNetwork(async ({ dure, serve }) => {
      const responses = [500, 400, 200]
      await serve('orders', () => withStatus(responses.shift()!), { rerunAfterCrash })
      const statuses: number[] = []
      for (const body of ['lamp', 'desk', 'lamp', 'lamp'])
        statuses.push((await dure.service('orders').fetch('/', { ...order, body })).status)
      expect(statuses).toEqual(expected)
    }),
)

test('a rerun that is refused restores the stored 5xx response', () =>
  onNetwork(async ({ dure, serve }) => {
    const responses = [500, 429]
    const first = await serve('orders', () => withStatus(responses.shift()!), { rerunAfterCrash: true })
    const send = async () => (await dure.service('orders').fetch('/', order)).text()
    expect([await send(), await send()]).toEqual(['500', '429'])
    await first.dure.close()
    await serve('orders', () => withStatus(200))
    expect(await send()).toBe('500')
  }))

test.for(['deregistering', 'dure.close'])('a server that closes after %s cuts no POST', (leaving) =>
  onNetwork(async ({ dure, serve, sleep }) => {
    const start = () => serve('payments', () => withStatus(200))
    const instances = [await start(), await start()]
    const results = new Set<unknown>()
    let isDone = false
    const call = async (): Promise<void> => {
      while (!isDone)
        results.add(
          await dure
            .service('payments')
            .fetch('/', { method: 'POST' })
            .then(({ status }) => status, String),
        )
    }
    const callers = Array.from({ length: 4 }, call)
    for (let deploy = 0; deploy < 2; deploy++) {
      instances.push(await start())
      await sleep(52)
      const old = instances.shift()!
      await (leaving === 'dure.close' ? old.dure.close() : old.registration[Symbol.asyncDispose]())
      old.closeServer()
    }
    isDone = true
    await Promise.all(callers)
    expect([...results]).toEqual([200])
  }),
)

test('the timeout of dure.close limits the wait for callers', () =>
  onNetwork(async ({ dure, serve, runtime: { clock } }) => {
    const instance = await serve('payments', () => withStatus(200))
    const startMs = clock.monotonicMs()
    await instance.dure.close({ timeoutMs: 100 })
    await instance.registration[Symbol.asyncDispose]()
    expect(clock.monotonicMs() - startMs).toBeCloseTo(100, -1)
    expect(await dure.service('payments').instances()).toEqual([])
  }))
