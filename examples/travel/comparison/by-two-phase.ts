/** Two-phase commit: each provider is a PostgreSQL database, and one transaction spans all three. */
import type { Dure } from 'dure'
import { postgres } from 'dure/databases'
import type { Pool } from 'pg'
import type { Trip } from '../trip.ts'
import { type Inventory, type Item, type Provider, providers } from './inventory.ts'

export const ITEM_TABLE = `create table item (state text not null, trip_id text);
  insert into item values ('free', null)`
const SELL = "update item set state = 'sold', trip_id = $1 where state = 'free'"

export const databaseOf = (serverUrl: string, provider: Provider): string =>
  new URL(`/${provider}`, serverUrl).href

/** The agency's side. From this call on, the process also resolves the transactions of crashed agencies. */
export function bookByTwoPhase(dure: Dure, serverUrl: string): (trip: Trip) => Promise<void> {
  const databases = dure.databases({
    hotel: postgres(databaseOf(serverUrl, 'hotel')),
    airline: postgres(databaseOf(serverUrl, 'airline')),
    bank: postgres(databaseOf(serverUrl, 'bank')),
  })
  // When the function returns, each database prepares. Dure then stores the decision, and each database commits.
  return (trip) =>
    databases.transact(async (branches) => {
      for (const provider of providers) {
        const { rowCount } = await branches[provider].query(SELL, [trip.id])
        if (rowCount === 0) throw new Error(`the ${provider} has nothing left`)
      }
    })
}

/** A provider's side. It has no code for the protocol, because PostgreSQL is the participant. */
export const sqlInventory = (database: Pool): Inventory => ({
  read: async () => (await database.query<Item>('select state, trip_id as "tripId" from item')).rows[0]!,
  isLocked: async () => (await database.query('select from item for update skip locked')).rowCount === 0,
  sell: async (tripId) => (await database.query(SELL, [tripId])).rowCount === 1,
})
