import { text, utf8 } from '../../../foundation/bytes.ts'
import { isEmbedded } from '../../../ports/key-value/embedded.ts'
import { getMany } from '../../../ports/key-value/get-many.ts'
import type { KeyValueStore, Operation } from '../../../ports/key-value/key-value-store.ts'
import { absent } from '../../../ports/key-value/version.ts'

/**
 * An outage of the store ends the sessions of live processes too. They get this long to store their outcomes or renew their
 * claims, which covers a request that times out and the backoff after it.
 */
export const AFTER_OUTAGE_MS = 8_000
/** If the row expires before any worker has recovered the session's work, the next one waits again. */
const MISSED_TTL_MS = 2 * 24 * 60 * 60_000
const EMPTY = utf8('')

const missedKey = (session: string): Uint8Array => utf8(`${session}\0missed`)
const awaitedKey = (session: string): Uint8Array => utf8(`${session}\0awaited`)

/**
 * Whether the process of an ended session still has time to reconnect. The first call starts that time. It is kept in the store,
 * so that it also passes for workers that start later, look rarely or exit soon.
 */
export async function mayReconnect(store: KeyValueStore, session: string): Promise<boolean> {
  if (isEmbedded(store)) return false
  const [missed, awaited] = await getMany(store, [missedKey(session), awaitedKey(session)])
  if (missed!.exists) return awaited!.exists
  // If a comparison fails, the process is back, or another worker has just started the wait.
  await store.commit({
    comparisons: [utf8(session), missedKey(session)].map((key) => ({ key, version: absent })),
    operations: [
      { kind: 'put', key: missedKey(session), value: EMPTY, ttlMs: MISSED_TTL_MS },
      { kind: 'put', key: awaitedKey(session), value: EMPTY, ttlMs: AFTER_OUTAGE_MS },
    ],
  })
  return true
}

export const startsReconnectWait = ({ kind, key }: Pick<Operation, 'kind' | 'key'>): boolean =>
  kind === 'put' && /^\+session\0.*\0awaited$/.test(text(key))

/** Records that the process is back, so that it gets the whole time again after the next outage. */
export const reconnected = (session: string): Operation => ({ kind: 'delete', key: missedKey(session) })
