import dns from 'node:dns'
import type { LookupFunction } from 'node:net'

type LookupResult = Parameters<Parameters<LookupFunction>[2]>

/** The lookups in flight. All links share them, because the process has one thread pool. */
const pending = new Map<string, Promise<LookupResult>>()

/**
 * Like `dns.lookup`, but joins an identical lookup that is still in flight. A lookup cannot be cancelled, so redials
 * of a name that resolves slowly would otherwise pile up in the thread pool, ahead of the lookups of all other names.
 */
export const sharedLookup: LookupFunction = (host, options, callback) => {
  const key = JSON.stringify([host, options])
  const lookup =
    pending.get(key) ??
    new Promise<LookupResult>((resolve) => dns.lookup(host, options, (...result) => resolve(result))).finally(
      () => pending.delete(key),
    )
  pending.set(key, lookup)
  lookup.then(
    (result) => callback(...result),
    (error) => callback(error, []),
  )
}
