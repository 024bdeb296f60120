import { Hono } from 'hono'
import { expect, test, vi } from 'vitest'
import type { Dure } from '../../app/dure.ts'
import { idempotent } from '../../integrations/hono.ts'
import { inVirtualTime, type Processes } from '../core/testing/in-virtual-time.ts'
import { recordingLogger } from '../core/testing/recording-logger.ts'
import { CallContext, currentCall } from './call-context.ts'
import { dataContent, keysOfRequest } from './derived-keys.ts'
import { Breaker } from './policy/breaker.ts'
import { readRequest } from './request.ts'
import { ResiliencePolicy } from './resilience-policy.ts'
import type { Service } from './service.ts'

interface Sent extends RequestInit {
  readonly url: string
  readonly headers: Headers
  readonly key: string | null
}

interface Fixture extends Processes {
  readonly dure: Dure
  readonly service: Service
  readonly sent: Sent[]
  /** Runs a handler of an incoming request that has an idempotency key. */
  inRequest<Result>(run: () => Result): Result
}

/** How the mock transport responds: with a network error's code, a response, or with 200 after this many milliseconds. */
type Behaviour = (request: Sent, count: number) => string | Response | number

function withService(
  instances: number,
  behave: Behaviour,
  run: (fixture: Fixture) => Promise<void>,
): Promise<void> {
  const sent: Sent[] = []
  let sleep: Processes['sleep']
  return inVirtualTime(
    async (processes) => {
      sleep = processes.sleep
      const { clock } = processes.runtime
      const { dure } = processes.start()
      const service = dure.service('s')
      for (let i = 0; i < instances; i++) await service.register({ url: `http://i${i}.test` })
      const inRequest: Fixture['inRequest'] = (handler) =>
        new CallContext(clock, {
          deadlineMs: clock.monotonicMs() + 5_000,
          deriveKey: keysOfRequest('k'),
        }).run(handler)
      await run({ ...processes, dure, service, sent, inRequest })
    },
    async (url, init, timeoutMs) => {
      const headers = new Headers(init.headers)
      const request = { ...init, url, headers, key: headers.get('idempotency-key') }
      const result = behave(request, sent.push(request))
      if (typeof result === 'string') throw Object.assign(new Error(result), { code: result })
      if (typeof result !== 'number') return result
      await sleep(Math.min(result, timeoutMs))
      if (result > timeoutMs) throw new DOMException('timed out', 'TimeoutError')
      return new Response('done')
    },
  )
}

const post = (body: RequestInit['body'] = 'lamp'): RequestInit => ({ method: 'POST', body })
const redirect = (status: number, location: string): Response =>
  new Response(null, { status, headers: { location } })
async function* rows(): AsyncGenerator<Uint8Array> {
  yield new Uint8Array(10)
}

test('a POST with a derived key is not resent after a lost response', () =>
  withService(
    2,
    () => 'ECONNRESET',
    async ({ service, sent, inRequest }) => {
      await expect(inRequest(() => service.fetch('/', post()))).rejects.toMatchObject({ outcome: 'unknown' })
      expect(sent).toMatchObject([{ key: expect.any(String) }])
    },
  ))

test.for([
  ['PUT', 'ECONNRESET', 503, ['retry-refused']],
  ['PUT', 'ECONNRESET', 429, ['retry-refused']],
  ['PUT', 'ECONNRESET', 200, []],
  ['PUT', 'ECONNREFUSED', 429, []],
  ['GET', 'ECONNRESET', 503, []],
  ['OPTIONS', 'ECONNRESET', 503, []],
] as const)('a %s that gets %s and then %i logs %j', ([method, code, status, events]) =>
  withService(
    2,
    (_, count) => (count === 1 ? code : new Response(null, { status })),
    async ({ start }) => {
      const logger = recordingLogger()
      expect(await start({ logger }).dure.service('s').fetch('/', { method })).toMatchObject({ status })
      expect(logger.events()).toEqual(events)
    },
  ),
)

test.for([
  { instances: 1, retryAfter: '2', status: 200, seconds: 2 },
  { instances: 1, retryAfter: '30', status: 503, seconds: 0 },
  { instances: 1, retryAfter: 'soon', status: 200, seconds: 0 },
  { instances: 2, retryAfter: '30', status: 200, seconds: 0 },
])('Retry-After delays only a retry on the same instance: %o', ({ instances, retryAfter, ...expected }) =>
  withService(
    instances,
    (_, count) =>
      count > 1 ? 0 : new Response(null, { status: 503, headers: { 'retry-after': retryAfter } }),
    async ({ service, runtime: { clock } }) => {
      const startMs = clock.monotonicMs()
      const { status } = await service.fetch('/')
      expect({ status, seconds: Math.floor((clock.monotonicMs() - startMs) / 1_000) }).toEqual(expected)
    },
  ),
)

test.for(['string', 'blob', 'query', 'form', 'multipart request'] as const)(
  'the derived key of a %s follows its content, in any order',
  async (kind) => {
    const keys: (string | null)[] = []
    for (const words of ['aab', 'baa']) {
      const deriveKey = keysOfRequest('k')
      for (const word of words) {
        const form = new FormData()
        form.set('file', new Blob([word]))
        const bodies = { string: word, blob: new Blob([word]), query: new URLSearchParams({ word }), form }
        const { init } = await (kind === 'multipart request'
          ? readRequest('s', new Request('http://s/', post(form)), {}, deriveKey)
          : readRequest('s', '/', post(bodies[kind]), deriveKey))
        keys.push(new Headers(init.headers).get('idempotency-key'))
      }
    }
    const [a, secondA, b, ...retried] = keys
    expect(new Set([a, secondA, b]).size).toBe(3)
    expect(retried).toEqual([b, a, secondA])
  },
)

test('the content of arguments includes dates, URLs, maps, sets and bytes', () => {
  const of = (n: number) =>
    [new Date(n), new URL(`http://s/${n}`), new Map([[0, n]]), new Set([n]), Uint8Array.of(n)].map((value) =>
      dataContent(value),
    )
  expect(of(1)).toEqual(of(1))
  expect(new Set([...of(1), ...of(2)]).size).toBe(10)
})

test('the attempts of a guarded call share their keys, and two calls do not', () =>
  withService(
    1,
    () => 0,
    async ({ service, sent, runtime }) => {
      const pay = new ResiliencePolicy(
        runtime,
        async () => {
          await service.fetch('/charge', post())
          if (sent.length === 1) throw new Error('the printer is busy')
        },
        { attempts: 3 },
      )
      const request = new CallContext(runtime.clock, {
        deadlineMs: Infinity,
        deriveKey: keysOfRequest('k'),
      })
      await request.run(() => pay.call([]).then(() => pay.call([])))
      expect(sent.map(({ key }) => key === sent[0]!.key)).toEqual([true, true, false])
    },
  ))

test('the key of a guarded call follows its arguments, in any order', () =>
  withService(
    0,
    () => 0,
    async ({ runtime, inRequest }) => {
      const guarded = new ResiliencePolicy(runtime, (_: object) => currentCall()!.idempotencyKey, {})
      const keysOf = (ids: bigint[]) => inRequest(() => Promise.all(ids.map((id) => guarded.call([{ id }]))))
      const [first, second] = await keysOf([1n, 2n])
      expect(first).not.toEqual(second)
      expect(await keysOf([2n, 1n])).toEqual([second, first])
    },
  ))

test.for([{}, { method: 'PUT' }, post(), { ...post(), idempotencyKey: 'k' }])(
  'a slow call gets its whole timeout: %j',
  (init) =>
    withService(
      1,
      () => 4_900,
      async ({ service, sent }) => {
        expect((await service.fetch('/', init)).status).toBe(200)
        expect(sent.map(({ headers }) => headers.get('dure-timeout-ms'))).toEqual(['5000'])
      },
    ),
)

test.for([
  [Infinity, 10],
  [4_900, 4_900],
  [4_900, 'ECONNREFUSED'],
])('a hedged read succeeds if either instance responds: %s, %s', (results) =>
  withService(
    2,
    (_, count) => results[count - 1]!,
    async ({ service, sent }) => {
      expect(await (await service.fetch('/')).text()).toBe('done')
      expect(new Set(sent.map(({ url }) => url)).size).toBe(2)
    },
  ),
)

test('a burst of nested POSTs fails over to the only instance that accepts connections', () =>
  withService(
    5,
    ({ url }) => (url.includes('i0') ? 10 : 'ECONNREFUSED'),
    async ({ service, sent, inRequest }) => {
      await inRequest(() => Promise.all(Array.from({ length: 100 }, () => service.fetch('/', post()))))
      expect(sent.filter(({ url }) => url.includes('i0'))).toHaveLength(100)
    },
  ))

test('a nested GET fails over after a lost connection', () =>
  withService(
    2,
    (_, count) => (count === 1 ? 'ECONNRESET' : 0),
    async ({ service, inRequest }) => {
      expect((await inRequest(() => service.fetch('/'))).status).toBe(200)
    },
  ))

test('a generator body is sent once, and refused in a second call', () =>
  withService(
    2,
    () => new Response(null, { status: 503 }),
    async ({ service, sent }) => {
      const init = { method: 'PUT', body: rows() as never }
      expect((await service.fetch('/', init)).status).toBe(503)
      await expect(service.fetch('/', init)).rejects.toThrow('already used')
      expect(sent).toHaveLength(1)
    },
  ))

test('a POST is not resent when the target of its redirect refuses the connection', () =>
  withService(
    2,
    ({ method }) => (method === 'POST' ? redirect(303, '/receipt') : 'ECONNREFUSED'),
    async ({ service, sent }) => {
      await expect(service.fetch('/', post())).rejects.toMatchObject({ outcome: 'unknown' })
      expect(sent).toMatchObject([
        { method: 'POST', redirect: 'manual' },
        { method: 'GET', body: null },
      ])
    },
  ))

test('a 307 repeats the whole body or nothing, and takes no credentials to another origin', () =>
  withService(
    1,
    ({ url }) => (url.includes('i0') ? redirect(307, 'http://other.test/') : 0),
    async ({ service, sent }) => {
      expect((await service.fetch('/', { ...post(), headers: { authorization: 'a' } })).redirected).toBe(true)
      expect(sent.map(({ body, headers }) => [body, headers.get('authorization')])).toEqual([
        ['lamp', 'a'],
        ['lamp', null],
      ])
      await expect(service.fetch('/', post(rows() as never))).rejects.toThrow('cannot be sent twice')
    },
  ))

test.for(['GET', 'POST'])('a %s Request keeps its redirect mode', (method) =>
  withService(
    1,
    () => redirect(302, '/login'),
    async ({ service, sent }) => {
      expect((await service.fetch(new Request('http://s/', { method, redirect: 'manual' }))).status).toBe(302)
      expect(sent).toMatchObject([{ redirect: 'manual' }])
    },
  ),
)

test('the 201st concurrent call is refused, and the error names the options that raise the limit', () =>
  withService(
    1,
    () => 10,
    async ({ dure, service }) => {
      const burst = ({ fetch }: Service) => Promise.all(Array.from({ length: 201 }, () => fetch('/')))
      await expect(burst(service)).rejects.toThrow('raise the option concurrency or waiting')
      for (const options of [{ concurrency: 101 }, { waiting: 101 }])
        expect(await burst(dure.service('s', options))).toHaveLength(201)
      expect(() => dure.service('s', { concurrency: 0 })).toThrow('concurrency is 0')
    },
  ))

test('time in the queue of the client opens no breaker', () =>
  withService(
    1,
    () => 3_000,
    async ({ dure, service, sleep }) => {
      const put = vi.spyOn(dure.store, 'put')
      const burst = (timeoutMs: number) =>
        Promise.allSettled(Array.from({ length: 200 }, () => service.fetch('/', { timeoutMs })))
      await burst(5_000).then(() => sleep(20_000))
      expect(put).not.toHaveBeenCalled()
      // The control: calls that time out without having waited open the breaker, which is reported to the store.
      await burst(1_000).then(() => sleep(100))
      expect(put).toHaveBeenCalled()
    },
  ))

test('a call waits for an instance only just after the registry has become empty', () =>
  withService(
    0,
    () => 0,
    async ({ service, sleep, runtime }) => {
      const register = () => service.register({ url: 'http://i0.test' })
      const first = await register()
      await service.fetch('/')
      await first[Symbol.asyncDispose]()
      const [response, second] = await Promise.all([service.fetch('/'), sleep(1_000).then(register)])
      expect(response.status).toBe(200)
      await second[Symbol.asyncDispose]()
      await sleep(3_000)
      const startMs = runtime.clock.monotonicMs()
      await expect(service.fetch('/')).rejects.toThrow('no process serves s')
      expect(runtime.clock.monotonicMs() - startMs).toBeLessThan(200)
    },
  ))

test('nothing is sent once the deadline of a running request has passed', () =>
  withService(
    1,
    () => 0,
    async ({ service, sent, sleep, inRequest }) => {
      const late = inRequest(() => sleep(6_000).then(() => service.fetch('/', post())))
      await expect(late).rejects.toMatchObject({ code: 'timeout', outcome: 'failed' })
      expect(sent).toEqual([])
    },
  ))

test('the timeout of a hedge does not count against a slow but healthy instance', () =>
  withService(
    2,
    () => 3_500,
    async ({ service, sleep }) => {
      using leave = vi.spyOn(Breaker.prototype, 'leave')
      await service.fetch('/')
      await sleep(5_000)
      expect(leave.mock.calls.map(([, , outcome]) => outcome)).toEqual(['success', 'aborted'])
    },
  ))

test('URLSearchParams are part of the content of a guarded call', () => {
  expect(dataContent(new URLSearchParams('id=1'))).not.toBe(dataContent(new URLSearchParams('id=2')))
})

test('any async iterable is refused as the body of a second call', async () => {
  const init = post({ async *[Symbol.asyncIterator]() {} } as never)
  await readRequest('s', '/', init, undefined)
  await expect(readRequest('s', '/', init, undefined)).rejects.toThrow('already used')
})

test('calls that differ only in their headers are reported', async () => {
  const deriveKey = keysOfRequest('k')
  const reported: string[] = []
  for (const tenant of ['a', 'a', 'b'])
    await readRequest('s', '/', { method: 'POST', headers: { tenant } }, deriveKey, () =>
      reported.push(tenant),
    )
  expect(reported).toEqual(['b'])
})

const inProgress = (): Response => new Response(null, { status: 409, headers: { 'retry-after': '1' } })

test.for([
  [6, { status: 200 }],
  [Infinity, { code: 'timeout', outcome: 'unknown' }],
] as const)(
  'a retry that finds its first attempt in progress waits for it (%d requests)',
  ([requests, expected]) =>
    withService(
      1,
      (_, count) => (count === 1 ? 'ECONNRESET' : count < requests ? inProgress() : 0),
      async ({ service, sent }) => {
        const call = service.fetch('/', { ...post(), idempotencyKey: 'k' })
        expect(await call.catch((error) => error)).toMatchObject(expected)
        expect(sent.length).toBeLessThan(20)
      },
    ),
)

test('a POST fails over from an instance whose certificate has expired', () =>
  withService(
    2,
    (_, count) => (count === 1 ? 'CERT_HAS_EXPIRED' : 0),
    async ({ service }) => expect((await service.fetch('/', post())).status).toBe(200),
  ))

test('the outcome stays unknown if an abort or a circuit breaker prevents the retry', () =>
  withService(
    1,
    () => 'ECONNRESET',
    async ({ service, runtime, sleep }) => {
      const policy = new ResiliencePolicy(runtime, () => service.fetch('/', post()), {
        attempts: 2,
        callsMin: 1,
      })
      expect(await policy.call([])).toMatchObject({ error: { outcome: 'unknown' } })
      const controller = new AbortController()
      void sleep(1).then(() => controller.abort())
      const call = service.fetch('/', { method: 'PUT', signal: controller.signal })
      await expect(call).rejects.toMatchObject({ code: 'aborted', outcome: 'unknown' })
    },
  ))

test('services with options share the watch of their instances', () =>
  withService(
    1,
    () => 0,
    async ({ dure }) => {
      const watch = vi.spyOn(dure.store, 'watch')
      for (let i = 0; i < 3; i++) await dure.service('s', { concurrency: 5 }).fetch('/')
      expect(watch).toHaveBeenCalledOnce()
    },
  ))

test.for([{}, { 'dure-timeout-ms': '300000' }])(
  'a handler can call a service after a minute, with %o',
  (headers) =>
    withService(
      1,
      () => 0,
      async ({ dure, service, sleep }) => {
        const app = new Hono()
          .use(idempotent(dure, { callerOf: () => 'public' }))
          .get('/', () => sleep(61_000).then(() => service.fetch('/')))
        expect((await app.request('/', { headers })).status).toBe(200)
      },
    ),
)

test.for([
  ['replayed', { method: 'POST', idempotencyKey: 'k' }, { 'idempotency-replayed': 'true' }],
  ['sent to a request without a key', { method: 'PUT' }, {}],
] as const)('a retry returns a 409 of the application that is %s', ([, init, headers]) =>
  withService(
    1,
    (_, count) =>
      count === 1
        ? 'ECONNRESET'
        : new Response(null, { status: 409, headers: { ...headers, 'retry-after': '1' } }),
    async ({ service }) => expect((await service.fetch('/', init)).status).toBe(409),
  ),
)

test('a GET with a body is invalid', () =>
  expect(readRequest('s', '/', { body: 'lamp' }, undefined)).rejects.toMatchObject({ code: 'invalid' }))
