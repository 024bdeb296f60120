import type { KeyValueStore, ReadOptions, Stored } from './key-value-store.ts'
import { limits } from './limits.ts'

/** Maximum number of keys in one call of `KeyValueStore.getEach`. */
export const GET_EACH_KEYS_MAX = 1_024
/** Maximum number of concurrent reads of values of unknown size, so that even the largest fit in a send buffer. */
export const GETS_IN_FLIGHT_MAX = 16

type Keys = readonly Uint8Array[]

/** Reads any number of keys, each with the guarantee of `get`, in as few requests as the store allows. */
export function getEach(store: KeyValueStore, keys: Keys, options: ReadOptions): Promise<Stored[]> {
  return inSequence(
    chunksOf(keys, GET_EACH_KEYS_MAX),
    (chunk) => store.getEach?.(chunk, options) ?? getInChunks(store, chunk, options),
  )
}

/** Reads the keys with concurrent calls of `getMany`, if the store has it. */
export async function getInChunks(store: KeyValueStore, keys: Keys, options: ReadOptions): Promise<Stored[]> {
  if (store.getMany === undefined) return getSingly(store, keys, options)
  const reads = chunksOf(keys, limits.commitOperationsMax).map((chunk) => store.getMany!(chunk, options))
  return (await Promise.all(reads)).flat()
}

function getSingly(store: KeyValueStore, keys: Keys, options: ReadOptions): Promise<Stored[]> {
  return inSequence(chunksOf(keys, GETS_IN_FLIGHT_MAX), (chunk) =>
    Promise.all(chunk.map((key) => store.get(key, options))),
  )
}

async function inSequence(
  chunks: readonly Keys[],
  read: (chunk: Keys) => Promise<readonly Stored[]>,
): Promise<Stored[]> {
  const found: Stored[] = []
  for (const chunk of chunks) found.push(...(await read(chunk)))
  return found
}

const chunksOf = (keys: Keys, size: number): Keys[] =>
  Array.from({ length: Math.ceil(keys.length / size) }, (_, i) => keys.slice(i * size, (i + 1) * size))
