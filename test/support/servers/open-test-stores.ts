import { onTestFinished } from 'vitest'
import type { Dure } from '../../../src/entries/index.ts'
import { openStores, type Stores, type StoresOptions } from '../../../src/entries/postgres.ts'
import { createDatabase } from './postgres-databases.ts'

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

/** Like `openTestStores`, and collects the warnings about copies and moves. */
export async function openWatched(
  servers: Readonly<Record<string, string>>,
  options?: Partial<StoresOptions<Blocks>>,
) {
  const warnings: string[] = []
  const warn = ({ event }: { event?: unknown }, message: string) =>
    void (/^store-(copy|move)/.test(String(event)) && warnings.push(message))
  const stores = await openTestStores(servers, { count: 1, logger: { warn, error() {} }, ...options })
  const query = (text: string, store = 0) =>
    stores.all[store]!.transaction(async (tx) => (await tx.query(text)).rows)
  const migrate = (text: string) => stores.migrate((client) => client.query(text))
  return { stores, warnings, query, migrate }
}

export const serversVariable = (servers: Readonly<Record<string, string>>): string =>
  Object.entries(servers)
    .map((entry) => entry.join('='))
    .join('\n ')
