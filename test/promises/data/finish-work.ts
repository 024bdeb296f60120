import type { KeyValueStore } from '../../../src/entries/index.ts'
import { hasOffice, hasStudio } from './applications.ts'
import { finishOffice } from './finish-office.ts'
import { finishShop } from './finish-shop.ts'
import { finishStudio, type StudioOptions } from './finish-studio.ts'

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
  await Promise.all([office?.close(), studio?.close()])
}
