import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { type Ran, runInProcess } from './run-in-process.ts'

/** Runs a command line on a store that stays open, although a command closes its store when it ends. */
export function commandOn(
  shared: KeyValueStore,
  args: readonly string[],
  options?: Parameters<typeof runInProcess>[1],
): Promise<Ran> {
  const store = new Proxy<KeyValueStore>(shared, {
    get(target, name) {
      const value = Reflect.get(target, name)
      if (name === 'close' || name === Symbol.asyncDispose) return async () => {}
      return typeof value === 'function' ? value.bind(target) : value
    },
  })
  return runInProcess(['--connect', '127.0.0.1:7001', ...args], { ...options, store: () => store })
}
