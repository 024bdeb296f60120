import type { CallOptions, KeyValueStore } from '../key-value-store.ts'
import type { ConformanceContext } from './conformance-case.ts'

const CALL_MS = 60_000

/** The index of the options argument of each method. */
const OPTIONS_AT = {
  get: 1,
  getMany: 1,
  put: 2,
  delete: 1,
  update: 2,
  range: 1,
  count: 1,
  commit: 1,
  claim: 1,
  cursor: 0,
  lease: 0,
}

/**
 * Gives a one-minute timeout to every call that does not set its own, so that results depend on the engine's behaviour
 * and not on the load of the machine. Cases that test timeouts set them explicitly.
 */
export function withDefaultTimeout(context: ConformanceContext): ConformanceContext {
  const { abandon } = context
  const stores = new WeakMap<KeyValueStore, KeyValueStore>()
  return {
    ...context,
    open: async () => {
      const store = await context.open()
      const wrapped = storeWithDefaultTimeout(store)
      stores.set(wrapped, store)
      return wrapped
    },
    abandon: abandon && ((wrapped) => abandon(stores.get(wrapped) ?? wrapped)),
  }
}

const storeWithDefaultTimeout = (store: KeyValueStore): KeyValueStore =>
  new Proxy(store, {
    get: (_, name) => {
      const member: unknown = Reflect.get(store, name, store)
      if (typeof member !== 'function') return member
      const at = Object.hasOwn(OPTIONS_AT, name) ? OPTIONS_AT[name as keyof typeof OPTIONS_AT] : undefined
      return (...given: unknown[]): unknown => {
        if (at !== undefined) given[at] = { timeoutMs: CALL_MS, ...(given[at] as CallOptions | undefined) }
        return Reflect.apply(member, store, given)
      }
    },
  })
