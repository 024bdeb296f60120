import type { KeyValueStore, ReadOptions, Stored } from './key-value-store.ts'

/**
 * Several keys as they were at one moment, of a store without `getMany`: they are read one by one, and a commit that writes nothing says
 * whether all of that still stands.
 */
export async function emulateGetMany(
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

/** `getMany` of any store. */
export const getMany = (
  store: KeyValueStore,
  keys: readonly Uint8Array[],
  options?: ReadOptions,
): Promise<readonly Stored[]> => store.getMany?.(keys, options) ?? emulateGetMany(store, keys, options)
