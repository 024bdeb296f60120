import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'

/** Wraps a store with some methods replaced, so that tests can make it slow, break it or observe it. */
export function replaceCalls(store: KeyValueStore, calls: Partial<KeyValueStore>): KeyValueStore {
  return new Proxy(store, {
    get(target, name) {
      const value: unknown = Reflect.get(Object.hasOwn(calls, name) ? calls : target, name)
      return typeof value === 'function' ? value.bind(target) : value
    },
  })
}
