import { Hono } from 'hono'
import { expect, onTestFinished, test, vi } from 'vitest'
import type { Dure } from '../../app/dure.ts'
import { testDure } from '../../entries/testing.ts'
import { idempotent, participant } from '../../integrations/hono.ts'

const stock = { service: 'stock', path: '/hold' }

/** Starts instances of a participant, which record their calls. */
function network(dure: Dure) {
  const hosts = new Map<string, Hono>()
  const calls: string[] = []
  const keys: (string | null)[] = []
  onTestFinished(() => void vi.unstubAllGlobals())
  vi.stubGlobal('fetch', async (url: string, init: RequestInit) => {
    const app = hosts.get(new URL(url).host)
    if (app === undefined) throw new TypeError('fetch failed', { cause: { code: 'ECONNREFUSED' } })
    keys.push(new Headers(init.headers).get('idempotency-key'))
    return app.request(url, init)
  })

  async function start(host: string) {
    const record = (phase: string) => () => void calls.push(`${phase} at ${host}`)
    const holder = { try: record('try'), confirm: record('confirm'), cancel: record('cancel') }
    hosts.set(host, new Hono().post('/hold', participant(dure, holder)))
    await dure.service('stock').register({ url: `http://${host}` })
  }
  return { calls, keys, start, kill: (host: string) => hosts.delete(host) }
}

test.for(['confirm', 'cancel'])(
  'another instance receives the %s of a hold whose instance has gone',
  async (phase) => {
    await using dure = await testDure({ logger: { warn() {}, error() {} } })
    const { calls, start, kill } = network(dure)
    await start('old')
    const reserving = dure.reserve('o-1', async (parts) => {
      await parts.try(stock, {})
      kill('old')
      await start('new')
      if (phase === 'cancel') throw new Error('the card is declined')
    })
    await Promise.allSettled([reserving, dure.advance(5_000)])
    expect(calls).toEqual(['try at old', `${phase} at new`])
  },
)

test('the cancellation for a service that has no instance is not retried', async () => {
  await using dure = await testDure({ logger: { warn() {}, error() {} } })
  network(dure)
  const reserving = dure.reserve('o-1', (parts) => parts.try(stock, {}, { timeoutMs: 1_000 }))
  await Promise.all([expect(reserving).rejects.toThrow('no process serves stock'), dure.advance(10_000)])
  expect(
    await dure
      .saga('dure-reserve', () => {})
      .get('o-1')
      .result(),
  ).toBe('cancel')
})

test('a try does not take the idempotency key of the request that makes it', async () => {
  await using dure = await testDure()
  const { calls, keys, start } = network(dure)
  await start('stock')
  const shop = new Hono()
    .use(idempotent(dure, { callerOf: () => 'public', name: 'shop' }))
    .post('/orders', async (c) => {
      await dure.reserve('o-1', (parts) => parts.try(stock, {}))
      return c.text('ordered')
    })
  const ordered = shop.request('/orders', { method: 'POST', headers: { 'idempotency-key': 'k-1' } })
  await Promise.all([ordered, dure.advance(1_000)])
  expect(calls).toEqual(['try at stock', 'confirm at stock'])
  expect(keys).toEqual([null, null])
})

test.for([
  [{ service: 'stock', path: 'hold' }, 'the path of the participant is "hold"'],
  [{ service: 'stock', path: '//other/hold' }, 'use a path such as "/hold"'],
  [{ service: '', path: '/hold' }, 'service'],
  [{ path: '/hold' }, 'or { service, path }'],
] as const)('the participant %j is refused', async ([address, message]) => {
  await using dure = await testDure({ logger: { warn() {}, error() {} } })
  await expect(dure.reserve('o-1', (parts) => parts.try(address as never))).rejects.toThrow(message)
})
