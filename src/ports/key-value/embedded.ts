import type { KeyValueStore } from './key-value-store.ts'

/** Marks a store that only this process can use. This is not part of the public `KeyValueStore`. */
export const embedded: unique symbol = Symbol('embedded')

/** If so, any other process whose claims it holds has ended, and recovery need not wait for it. */
export const isEmbedded = (store: KeyValueStore): boolean => embedded in store
