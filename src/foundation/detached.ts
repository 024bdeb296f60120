import { AsyncLocalStorage } from 'node:async_hooks'

let enter: <Result>(start: () => Result) => Result = AsyncLocalStorage.snapshot()

/**
 * Starts work that outlives its caller, outside the caller's async context. Otherwise a worker that is started on first
 * use would permanently keep the deadline, locks, transaction, saga step and tenant of that one request.
 */
export const detached = <Result>(start: () => Result): Result => enter(start)

/** Creates a storage that detached work does inherit, for a test runtime to know which test the work belongs to. */
export function inheritedStorage<Value>(): AsyncLocalStorage<Value | undefined> {
  const storage = new AsyncLocalStorage<Value | undefined>()
  const enterOthers = enter
  enter = (start) => {
    const value = storage.getStore()
    return enterOthers(() => storage.run(value, start))
  }
  return storage
}
