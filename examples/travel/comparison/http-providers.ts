import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { serve } from '@hono/node-server'
import { type Dure, open } from 'dure'
import { Hono } from 'hono'
import { addressesOf } from '../trip.ts'
import { sagaRoutes } from './by-saga.ts'
import { tccRoutes } from './by-tcc.ts'
import { type Inventory, type Provider, providers, StoredInventory } from './inventory.ts'

export interface HttpProviders extends AsyncDisposable {
  readonly inventoryOf: (provider: Provider, method: 'tcc' | 'saga') => Inventory
  readonly releaseBank: () => void
}

/**
 * Starts the providers for TCC and the saga, and registers them in the agency's store. Each has its own store, as
 * another company would. The bank handles requests, but does not respond until it is released.
 */
export async function startHttpProviders(agencyStore: Dure): Promise<HttpProviders> {
  await using stack = new AsyncDisposableStack()
  const directory = mkdtempSync(join(tmpdir(), 'dure-example-'))
  const remove = (): void => rmSync(directory, { recursive: true, force: true })
  process.once('exit', remove)
  stack.defer(() => void process.off('exit', remove))
  stack.defer(remove)
  const bankReleased = Promise.withResolvers<void>()
  const stores = new Map<Provider, Dure>()
  const inventoryOf = (provider: Provider, method: 'tcc' | 'saga'): StoredInventory =>
    new StoredInventory(stores.get(provider)!, method)

  for (const provider of providers) {
    const dure = stack.use(await open({ directory: join(directory, provider) }))
    stores.set(provider, dure)
    const app = new Hono()
    if (provider === 'bank') app.use((_context, next) => next().then(() => bankReleased.promise))
    app.route('/', tccRoutes(dure, inventoryOf(provider, 'tcc')))
    app.route('/', sagaRoutes(dure, inventoryOf(provider, 'saga')))
    const server = stack.use(serve({ fetch: app.fetch, port: 0, hostname: '127.0.0.1' }))
    await once(server, 'listening')
    await addressesOf(agencyStore).put(provider, `http://127.0.0.1:${(server.address() as AddressInfo).port}`)
  }

  // A server does not close while it holds a response back.
  stack.defer(bankReleased.resolve)
  const resources = stack.move()
  return {
    inventoryOf,
    releaseBank: bankReleased.resolve,
    [Symbol.asyncDispose]: () => resources.disposeAsync(),
  }
}
