import { onTestFinished } from 'vitest'
import type { Dure } from '../../../src/entries/index.ts'
import { openStores, type Stores, type StoresOptions } from '../../../src/entries/postgres.ts'
import { createDatabase } from '../postgres-databases.ts'

export const setup = (dure: Dure) => ({
  mails: dure.queue<string>('mails'),
  settings: dure.keyspace<string>('settings'),
})

export type Blocks = ReturnType<typeof setup>

/** Databases of one server stand for servers, wherever a test kills none. */
export async function createServers<Name extends string>(
  url: string,
  ...names: Name[]
): Promise<Record<Name, string>> {
  const servers = {} as Record<Name, string>
  for (const name of names) servers[name] = await createDatabase(url)
  return servers
}

/** Two stores that close with the test. Store 0 starts on the first server, and store 1 on the second. */
export async function openTestStores(
  servers: Readonly<Record<string, string>>,
  options?: Partial<StoresOptions<Blocks>>,
): Promise<Stores<Blocks>> {
  const stores = await openStores({ servers, count: 2, setup, logger: { warn() {}, error() {} }, ...options })
  onTestFinished(() => stores.close())
  return stores
}

export function keyOf(stores: Stores<unknown>, store: number): string {
  for (let n = 0; ; n++) if (stores.storeOf(`tenant-${n}`).number === store) return `tenant-${n}`
}

export const homesOf = async (stores: Stores<unknown>): Promise<string[]> =>
  (await stores.status()).stores.map(({ state, server }) => (state === 'open' ? server! : state))
