import type { CallOptions, KeyValueStore } from '../key-value-store.ts'
import type { ConformanceContext } from './conformance-case.ts'

const CALL_MS = 60_000

/** Where the options of each call stand among its arguments. */
const OPTIONS_AT = {
  get: 1,
  getMany: 1,
  put: 2,
  delete: 1,
  update: 2,
  range: 1,
  commit: 1,
  cursor: 0,
  lease: 0,
}

/**
 * Calls that name no time get a minute. A case then shows what the engine does, and not how much else a machine has to do
 * meanwhile; cases about time name theirs.
 */
export function withDefaultTimeout(context: ConformanceContext): ConformanceContext {
  const { abandon } = context
  const stores = new WeakMap<KeyValueStore, KeyValueStore>()
  return {
    ...context,
    open: async () => {
      const store = await context.open()
      const patient = storeWithDefaultTimeout(store)
      stores.set(patient, store)
      return patient
    },
    abandon: abandon && ((patient) => abandon(stores.get(patient) ?? patient)),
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
