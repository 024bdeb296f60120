import type { KeyValueStore } from '../../../src/entries/index.ts'
import { hasClinic, hasDepot, hasHotel, hasOffice, hasStudio, hasTheatre } from './applications.ts'
import { finishClinic } from './finish-clinic.ts'
import { finishDepot } from './finish-depot.ts'
import { finishHotel } from './finish-hotel.ts'
import { finishOffice } from './finish-office.ts'
import { finishShop } from './finish-shop.ts'
import { finishStudio, type StudioOptions } from './finish-studio.ts'
import { finishTheatre } from './finish-theatre.ts'

/** Finishes the work of all applications in the data of a release. They run concurrently, because each waits for a lease to expire. */
export async function finishWork(
  commit: string,
  store: KeyValueStore,
  options: { readonly isSplit: boolean } & StudioOptions,
): Promise<void> {
  const [office, studio] = await Promise.all([
    hasOffice(commit) ? finishOffice(store) : undefined,
    hasStudio(commit) ? finishStudio(store, options) : undefined,
    finishShop(store, options),
  ])
  // Their many runs would delay the calls of the others on a busy machine.
  const depot = hasDepot(commit) ? await finishDepot(store) : undefined
  const hotel = hasHotel(commit) ? await finishHotel(store) : undefined
  const theatre = hasTheatre(commit) ? await finishTheatre(store) : undefined
  const clinic = hasClinic(commit) ? await finishClinic(store) : undefined
  await Promise.all([clinic, theatre, hotel, office, studio, depot].map((dure) => dure?.close()))
}
