import type { KeyValueStore } from '../../../src/entries/index.ts'
import { finishOffice } from './finish-office.ts'
import { finishShop } from './finish-shop.ts'

/** Finishes the work of all applications in the data of a release. They run concurrently, because each waits for a lease to expire. */
export async function finishWork(
  commit: string,
  store: KeyValueStore,
  options: { readonly isSplit: boolean },
): Promise<void> {
  const [office] = await Promise.all([
    commit === 'df238f8' ? undefined : finishOffice(store),
    finishShop(store, options),
  ])
  await office?.close()
}
