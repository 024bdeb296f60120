import dns, { type LookupOptions } from 'node:dns'
import type { LookupFunction } from 'node:net'

type LookupResult = Parameters<Parameters<LookupFunction>[2]>

/** How long a lookup may take before it is repeated. A resolver waits 5 seconds to resend a lost query, and a dial only 3. */
const REPEAT_AFTER_MS = 2_000

/** The lookups in flight. All links share them, because the process has one thread pool. */
const pending = new Map<string, Promise<LookupResult>>()

/** The lookups that were repeated and have not succeeded since. Repeating those again would only fill the thread pool. */
const repeated = new Set<string>()

/**
 * Like `dns.lookup`, but joins an identical lookup that is still in flight. A lookup cannot be cancelled, so redials
 * of a name that resolves slowly would otherwise pile up in the thread pool, ahead of the lookups of all other names.
 */
export const sharedLookup: LookupFunction = (host, options, callback) => {
  const key = JSON.stringify([host, options])
  const lookup = pending.get(key) ?? firstAnswer(key, host, options).finally(() => pending.delete(key))
  pending.set(key, lookup)
  lookup.then(
    (result) => callback(...result),
    (error) => callback(error, []),
  )
}

/** Repeats a slow lookup once, so that one lost query does not block every dial of that name. */
function firstAnswer(key: string, host: string, options: LookupOptions): Promise<LookupResult> {
  let timer: NodeJS.Timeout | undefined
  return new Promise<LookupResult>((resolve) => {
    const ask = (): void =>
      dns.lookup(host, options, (...result) => {
        if (!result[0]) repeated.delete(key)
        resolve(result)
      })
    ask()
    if (repeated.has(key)) return
    timer = setTimeout(() => {
      repeated.add(key)
      ask()
    }, REPEAT_AFTER_MS).unref()
  }).finally(() => clearTimeout(timer))
}
