import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { getRequestListener } from '@hono/node-server'
import express from 'express'
import { fastify } from 'fastify'
import { Hono } from 'hono'
import { describe, expect, onTestFinished, test } from 'vitest'
import { Dure } from '../../app/dure.ts'
import { participant as forExpress } from '../../integrations/express.ts'
import { participant as forFastify } from '../../integrations/fastify.ts'
import { participant as forHono } from '../../integrations/hono.ts'
import { ReferenceModel } from '../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../ports/key-value/reference/reference-store.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import type { Holder } from './hold-handler.ts'

type Body = { readonly item: string } | null
type Mount = (dure: Dure, holder: Holder<Body>) => Promise<RequestListener>

const frameworks = {
  Hono: async (dure, holder) =>
    getRequestListener(new Hono().post('/', forHono(dure, holder)).fetch, { overrideGlobalObjects: false }),
  Express: async (dure, holder) => express().post('/', express.json(), forExpress(dure, holder)),
  'Express without a parser': async (dure, holder) => express().post('/', forExpress(dure, holder)),
  async Fastify(dure, holder) {
    const app = fastify().post('/', forFastify(dure, holder))
    await app.ready()
    return app.routing
  },
} satisfies Record<string, Mount>

function openStore(options?: ConstructorParameters<typeof Dure>[2]): Dure {
  const { clock, timer } = nodeTime
  const store = new ReferenceStore(new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer }))
  const dure = new Dure(store, undefined, options)
  onTestFinished(() => dure.close())
  return dure
}

async function listen(listener: RequestListener): Promise<string> {
  const server = createServer(listener).listen(0, '127.0.0.1')
  onTestFinished(() => server.close().closeAllConnections())
  await once(server, 'listening')
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}/`
}

const redirect = (status: number, location: string): Promise<string> =>
  listen((_, response) => response.writeHead(status, { location }).end())

/** Starts a participant at which desks are sold out, and a coordinator on another store. */
async function start(mount: Mount) {
  const calls: string[] = []
  const handler = (phase: string) => (_: unknown, body: Body) => {
    if (body?.item === 'desk') throw new Error('sold out')
    calls.push(`${phase} ${body === null ? null : body.item}`)
  }
  const holder = { try: handler('try'), confirm: handler('confirm'), cancel: handler('cancel') }
  const dure = openStore()
  const url = await listen(await mount(openStore(), holder))
  const delivered = (id: string) =>
    dure
      .saga('dure-reserve', () => '')
      .get(id)
      .result()
  return { dure, url, calls, delivered }
}

const [lamp, desk] = [{ item: 'lamp' }, { item: 'desk' }]

describe.for(Object.entries<Mount>(frameworks))('a participant on %s', ([, mount]) => {
  test('responds with plain text, because a refusal may quote the request', async () => {
    const { url } = await start(mount)
    expect((await fetch(url, { method: 'POST' })).headers.get('content-type')).toMatch(/^text.plain/)
  })

  test('keeps the holds of two coordinators apart when they use the same id', async () => {
    const { dure, url, calls } = await start(mount)
    await dure.reserve('o-1', (parts) => parts.try(url, lamp))
    await expect(openStore().reserve('o-1', (parts) => parts.try(url, desk))).rejects.toThrow('sold out')
    await openStore().reserve('o-1', (parts) => parts.try(url, lamp))
    expect(calls).toEqual(['try lamp', 'confirm lamp', 'try lamp', 'confirm lamp'])
  })

  test.for([undefined, null])('receives null for the body %s', async (body) => {
    const { dure, url, calls } = await start(mount)
    await dure.reserve('o-1', (parts) => parts.try(url, body))
    expect(calls).toEqual(['try null', 'confirm null'])
  })

  test('cancels the other parts with a refusal that was not awaited', async () => {
    const { dure, url, calls, delivered } = await start(mount)
    const reserved = dure.reserve('o-1', async (parts) => {
      await parts.try(url, lamp)
      void parts.try(url, desk)
    })
    await expect(reserved).rejects.toThrow('sold out')
    await delivered('o-1')
    expect(calls).toEqual(['try lamp', 'cancel lamp'])
  })

  test.for([302, 307])(
    'is cancelled when another part redirects to a sign-in page with %i',
    async (status) => {
      const { dure, url, calls, delivered } = await start(mount)
      const page = await listen((_, response) => response.end('<h1>Sign in</h1>'))
      const guarded = await redirect(status, page)
      const reserved = dure.reserve('o-1', (parts) =>
        parts.try(url, lamp).then(() => parts.try(guarded, lamp)),
      )
      await expect(reserved).rejects.toThrow(`redirects to ${page}`)
      await delivered('o-1')
      expect(calls).toEqual(['try lamp', 'cancel lamp'])
    },
  )

  test('is reached through a redirect that keeps the request', async () => {
    const { dure, url, calls } = await start(mount)
    const moved = await redirect(308, url)
    await dure.reserve('o-1', (parts) => parts.try(moved, lamp))
    expect(calls).toEqual(['try lamp', 'confirm lamp'])
  })

  test('confirms as the alternative to a participant that hangs', async () => {
    const { dure, url, calls } = await start(mount)
    const hung = await listen(() => {})
    const reserve = (id: number) =>
      dure.reserve(`o-${id}`, (parts) =>
        parts.try(hung, lamp, { timeoutMs: 20 }).catch(() => parts.try(url, lamp)),
      )
    await Promise.all(Array.from({ length: 12 }, (_, id) => reserve(id)))
    expect(calls.filter((call) => call === 'confirm lamp')).toHaveLength(12)
  })
})

test('a body that Express rejects is explained, and its reservation ends', async () => {
  const { dure, url, delivered } = await start(frameworks.Express)
  await expect(dure.reserve('o-1', (parts) => parts.try(url, 'lamp'))).rejects.toThrow('only an object')
  expect(await delivered('o-1')).toBe('cancel')
})

test.for<[string, Mount]>([
  [
    'Express',
    async (dure, holder) =>
      express().post(
        '/',
        (request, _, next) => void request.resume().on('end', next),
        forExpress(dure, holder),
      ),
  ],
  [
    'Hono',
    async (dure, holder) => {
      const app = new Hono().use((c, next) => c.req.raw.text().then(next)).post('/', forHono(dure, holder))
      return getRequestListener(app.fetch, { overrideGlobalObjects: false })
    },
  ],
])('a participant on %s refuses a body that other middleware has consumed', async ([, mount]) => {
  const { dure, url, calls } = await start(mount)
  await expect(dure.reserve('o-1', (parts) => parts.try(url, lamp))).rejects.toThrow('cannot read the body')
  expect(calls).toEqual([])
})

test('a truncated confirm request takes no effect', async () => {
  const { url, calls } = await start(frameworks.Hono)
  const send = (phase: string, body = JSON.stringify(lamp)) =>
    fetch(url, { method: 'POST', headers: { 'dure-hold': 'h', 'dure-phase': phase }, body })
  await send('try')
  expect((await send('confirm', '{"item')).status).toBe(400)
  await send('confirm')
  expect(calls).toEqual(['try lamp', 'confirm lamp'])
})

test('a refused reservation releases its holds before it rejects', async () => {
  const { dure, url, calls } = await start(frameworks.Hono)
  const reserved = dure.reserve('o-1', (parts) => parts.try(url, lamp).then(() => parts.try(url, desk)))
  await expect(reserved).rejects.toThrow('sold out')
  expect(calls).toEqual(['try lamp', 'cancel lamp'])
})

test.for(['try', 'confirm', 'cancel'])('a participant without %s is refused when it is created', (phase) => {
  const dure = openStore()
  const holder = { try() {}, confirm() {}, cancel() {} }
  // The methods of a class are inherited.
  forHono(dure, Object.create(holder))
  expect(() => forHono(dure, { ...holder, [phase]: undefined })).toThrow(`has no ${phase} function`)
})
