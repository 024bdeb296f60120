import { checkResourceName } from '../../foundation/resource-name.ts'
import type { CallOptions, KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { checkLimiterKey, usageKey } from './limiter-rows.ts'

/** Deletes the recorded usage of a key. Returns false if it had none. */
export async function resetLimiterKey(
  store: KeyValueStore,
  limiter: string,
  key: string,
  options?: CallOptions,
): Promise<boolean> {
  checkResourceName('limiter', limiter)
  checkLimiterKey(key)
  return (await store.delete(usageKey(limiter, key), options)).existed
}
