import { refuseUniqueIndexes } from '../../../blocks/keyspace/inspect.ts'
import type { KeyValueStore } from '../../../ports/key-value/key-value-store.ts'

export const ALLOW_DUPLICATES =
  'Writes to a keyspace with a unique index, which the server cannot check. Without it, such a write gets 400.'

/** The console shows this refusal too, and has no such parameter. */
const OVERRIDE = 'dure put --allow-duplicates, or allow_duplicates of the HTTP API,'

interface Stores {
  readonly store: KeyValueStore
  /** An unrestricted store, if `store` is that of a user. */
  readonly overview?: KeyValueStore | undefined
}

/**
 * Throws `invalid` if the keyspace has a unique index. The usual read does not count toward the user's rate limit. A
 * refusal is confirmed as the user, who may not be allowed to learn of the index.
 */
export async function checkUniqueIndexes(
  { store, overview = store }: Stores,
  keyspace: string,
  timeoutMs: number | undefined,
): Promise<void> {
  const check = (from: KeyValueStore) =>
    refuseUniqueIndexes(from, keyspace, { timeoutMs, override: OVERRIDE })
  await (overview === store ? check(store) : check(overview).catch(() => check(store)))
}
