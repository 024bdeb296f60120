import type { KeyValueStore, ReadOptions, Stored } from './key-value-store.ts'

/**
 * Reads several keys from one snapshot on a store that lacks `getMany`. It reads the keys individually, validates their
 * versions with a commit that writes nothing, and rereads those that changed until the validation succeeds.
 */
async function emulateGetMany(
  store: Pick<KeyValueStore, 'get' | 'commit'>,
  keys: readonly Uint8Array[],
  options?: ReadOptions,
): Promise<Stored[]> {
  const { signal, timeoutMs } = options ?? {}
  const read = await Promise.all(keys.map((key) => store.get(key, options)))
  for (;;) {
    const comparisons = keys.map((key, i) => ({ key, version: read[i]!.version }))
    const result = await store.commit({ comparisons, operations: [] }, { signal, timeoutMs })
    if (result.committed) return read
    await Promise.all(
      keys.map(async (key, i) => {
        if (result.found[i] !== read[i]!.version) read[i] = await store.get(key, options)
      }),
    )
  }
}

/** Calls `store.getMany`, or emulates it if the store does not implement it. */
export const getMany = (
  store: KeyValueStore,
  keys: readonly Uint8Array[],
  options?: ReadOptions,
): Promise<readonly Stored[]> => store.getMany?.(keys, options) ?? emulateGetMany(store, keys, options)
