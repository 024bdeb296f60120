import type { Names } from '../../foundation/check-names.ts'
import { described } from '../../foundation/text/described.ts'
import type { CallOptions } from '../../ports/key-value/key-value-store.ts'
import { limits, refuseArgument } from '../../ports/key-value/limits.ts'
import type { CacheSettings } from './cache-options.ts'
import { storedName } from './cache-rows.ts'

/** Every hit reads the rows of all its tags, and must do so within `storeTimeoutMs`. */
const TAGS_PER_ENTRY_MAX = 128

export interface CacheEntryOptions {
  /** How long this value is fresh, in place of the cache's `ttlMs`. The cache's `staleMs` follows it. */
  readonly ttlMs?: number | undefined
  /** Up to 128 strings that name what the value depends on. `invalidate` with any of these tags removes it. */
  readonly tags?: readonly string[] | undefined
}

/** Names one tag, or several. */
export interface InvalidateOptions extends CallOptions {
  /** Removes the values that have this tag. */
  readonly tag?: string | undefined
  /** Removes the values that have any of these tags, atomically for up to 50 tags. */
  readonly tags?: readonly string[] | undefined
}

/** Validated `CacheEntryOptions`, with the tags in their stored form. */
export interface EntrySettings {
  readonly ttlMs?: number | undefined
  readonly tags: readonly string[]
}

export const entryNames: Names<CacheEntryOptions> = { ttlMs: true, tags: true }
export const NO_ENTRY_OPTIONS: EntrySettings = { tags: [] }

export function parseEntryOptions(
  { ttlMs, tags }: CacheEntryOptions,
  { staleMs }: CacheSettings,
): EntrySettings {
  const ttlMsMax = limits.ttlMsMax - staleMs
  if (ttlMs !== undefined && !(typeof ttlMs === 'number' && ttlMs > 0 && ttlMs <= ttlMsMax))
    refuseArgument(`ttlMs is ${described(ttlMs)}`, `use a number above 0, and at most ${ttlMsMax}`)
  const stored = storedTags(tags)
  if (stored.length > TAGS_PER_ENTRY_MAX)
    refuseArgument(`the value has ${stored.length} tags`, `use at most ${TAGS_PER_ENTRY_MAX}`)
  return { ttlMs, tags: stored }
}

export function parseInvalidation(options: InvalidateOptions | undefined): string[] {
  const { tag, tags } = options ?? {}
  if (tag === undefined && tags === undefined)
    refuseArgument('cache.invalidate has no tag', 'pass "tag" or "tags"; cache.clear() deletes all values')
  return [...checkArray(tags), ...(tag === undefined ? [] : [tag])]
}

/** Validates the tags, and returns their stored forms, without repeats. */
export const storedTags = (tags: readonly string[] | undefined): string[] => [
  ...new Set(Array.from(checkArray(tags), (tag) => storedName('tag', tag))),
]

function checkArray(tags: readonly string[] = []): readonly string[] {
  if (!Array.isArray(tags)) refuseArgument(`tags is ${described(tags)}`, 'pass an array of strings')
  return tags
}
