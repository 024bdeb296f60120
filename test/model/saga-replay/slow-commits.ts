import type { KeyValueStore } from '../../../src/ports/key-value/key-value-store.ts'

/** Returns a store whose commits wait for `delay` on their way to the store, and again on their way back. */
export function withSlowCommits(store: KeyValueStore, delay: () => Promise<void>): KeyValueStore {
  const commit: KeyValueStore['commit'] = async (transaction, options) => {
    await delay()
    return store.commit(transaction, options).finally(delay)
  }
  return new Proxy(store, {
    get(target, name) {
      const value: unknown = Reflect.get(target, name)
      if (name === 'commit') return commit
      return typeof value === 'function' ? value.bind(target) : value
    },
  })
}
