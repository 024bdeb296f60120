import { Connections } from '../../engines/postgres/connections.ts'
import { PostgresStore } from '../../engines/postgres/postgres-store.ts'
import { schemasOf } from '../../engines/postgres/schema/store-schemas.ts'
import { StoreHome } from '../../engines/postgres/stores/store-home.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { findStores, requireStore } from './find-stores.ts'
import type { StoreServers } from './servers.ts'

/** Opens the store that `--store` selects. Like the stores of an application, it follows a move. */
export async function openNumberedStore(named: StoreServers, number: number): Promise<KeyValueStore> {
  const found = await findStores(named, (partial) => partial.hostOf(number) !== undefined)
  const close = async (): Promise<void> => found[Symbol.asyncDispose]()
  try {
    requireStore(found, number)
  } catch (error) {
    await close()
    throw error
  }
  // No other store shares this directory, so it closes with the store.
  const home = Object.assign(new StoreHome(found.directory, number, found.survey), { close })
  return new PostgresStore(new Connections([home], schemasOf(named.schema, number).schema, undefined))
}
