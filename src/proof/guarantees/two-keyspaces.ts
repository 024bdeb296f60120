import { keyspacePrefix } from '../../blocks/keyspace/key-codec.ts'
import { text, utf8 } from '../../foundation/bytes.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import type { Workload } from '../workloads/workload.ts'

/**
 * Wraps a workload so that it spans two keyspaces: keys that end in an odd digit are moved to a second, ordinary
 * keyspace. The workload may call only `get` and `commit`.
 */
export const overTwoKeyspaces = (workload: Workload): Workload => ({
  ...workload,
  plan(options) {
    const plan = workload.plan(options)
    return {
      ...plan,
      open: (worker) => plan.open({ ...worker, store: spread(worker.store, options.prefix) }),
    }
  },
})

function spread(store: KeyValueStore, prefix: string): KeyValueStore {
  const other = text(keyspacePrefix('beside'))
  const placed = (key: Uint8Array): Uint8Array => {
    const name = text(key)
    return /[13579]$/.test(name) ? utf8(other + name.slice(prefix.length)) : key
  }
  return over(store, {
    get: (key, options) => store.get(placed(key), options),
    commit: ({ comparisons = [], operations, ...rest }, options) =>
      store.commit(
        {
          ...rest,
          comparisons: comparisons.map((each) => ({ ...each, key: placed(each.key) })),
          operations: operations.map((each) => ({ ...each, key: placed(each.key) })),
        },
        options,
      ),
  })
}

/** The store with some of its methods replaced. */
const over = (store: KeyValueStore, methods: Partial<KeyValueStore>): KeyValueStore =>
  new Proxy(store, {
    get(target, name) {
      const own = methods[name as keyof KeyValueStore]
      if (own !== undefined) return own
      const found = Reflect.get(target, name) as unknown
      return typeof found === 'function' ? (found.bind(target) as unknown) : found
    },
  })
