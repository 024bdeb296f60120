import { refuseArgument } from '../../../ports/key-value/limits.ts'
import type { RowSearch } from '../../../ports/key-value/search/row-search.ts'

/** The field `search` of a range request. */
export type WireSearch = Omit<RowSearch, 'cutoff'> & { readonly cutoff?: string | undefined }

/** The longest condition fits, even if JSON escapes each of its characters. */
const CHARACTERS_MAX = 128 << 10
const SORT_CHARACTERS_MAX = 256

export const isTooLong = (json: string): boolean => json.length > CHARACTERS_MAX

/**
 * Returns undefined if the sort or a token is too long for a node. Such a query is valid, so the caller must read the
 * rows and evaluate it itself.
 */
export function encodeSearch({ where, sort, count, after, cutoff }: RowSearch): string | undefined {
  if (sort !== undefined && sort.length > SORT_CHARACTERS_MAX) return undefined
  const json = JSON.stringify({ where, sort, count, after, cutoff: cutoff?.() } satisfies WireSearch)
  return isTooLong(json) ? undefined : json
}

/** Throws `invalid` for a search that is malformed or too long. The caller must parse its strings. */
export function decodeSearch(json: string): WireSearch {
  const { where, sort, count = 0, after, cutoff } = (!isTooLong(json) && parse(json)) || {}
  const isValid =
    [where, sort, after, cutoff].every((field) => field === undefined || typeof field === 'string') &&
    (sort ?? '').length <= SORT_CHARACTERS_MAX &&
    Number.isSafeInteger(count) &&
    count > 0
  if (!isValid) refuseArgument('the search is malformed or too long', 'send it with a Dure client')
  return { where, sort, count, after, cutoff }
}

function parse(json: string): Partial<WireSearch> | undefined {
  try {
    return JSON.parse(json)
  } catch {
    // The caller refuses the search.
    return undefined
  }
}
