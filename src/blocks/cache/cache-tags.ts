import { text, utf8 } from '../../foundation/bytes.ts'
import { getMany } from '../../ports/key-value/get-many.ts'
import type { CallOptions, Comparison, Operation } from '../../ports/key-value/key-value-store.ts'
import { limits } from '../../ports/key-value/limits.ts'
import type { BlockContext } from '../core/block-context.ts'
import { rowKey, type Stamp } from './cache-rows.ts'

const TAGS_PER_COMMIT = 50
/** An hour below the longest TTL, so that entries with that TTL do not all write the row, and conflict. */
const KEEP_MS_MAX = limits.ttlMsMax - 3_600_000

interface TagRow {
  readonly token: string
  readonly expiresAtMs: number
}

const decodeTag = (value: Uint8Array | undefined): TagRow | undefined => value && JSON.parse(text(value))

/** Whether the tag's row shows that it has not been invalidated since the stamp was taken. */
export const isCurrent = ([, token]: Stamp, row: Uint8Array | undefined): boolean =>
  decodeTag(row)?.token === token

export const hasAll = (stamps: readonly Stamp[] | undefined, tags: readonly string[]): boolean => {
  if (tags.length === 0) return true
  const stamped = new Set(stamps?.map(([tag]) => tag))
  return tags.every((tag) => stamped.has(tag))
}

export function inGroups(tags: readonly string[]): string[][] {
  const groups: string[][] = []
  for (let at = 0; at < tags.length; at += TAGS_PER_COMMIT) groups.push(tags.slice(at, at + TAGS_PER_COMMIT))
  return groups
}

/** Returns the current token of each tag. It creates or extends their rows, so that they last for `keepMs`. */
export async function stampTags(
  context: BlockContext,
  cache: string,
  tags: readonly string[],
  options: CallOptions & { readonly keepMs: number },
): Promise<Stamp[]> {
  return (await Promise.all(inGroups(tags).map((group) => stampGroup(context, cache, group, options)))).flat()
}

async function stampGroup(
  { store, runtime }: BlockContext,
  cache: string,
  tags: readonly string[],
  { keepMs, ...call }: CallOptions & { readonly keepMs: number },
): Promise<Stamp[]> {
  const keys = tags.map((tag) => rowKey(cache, 'tag', tag))
  // With twice the time, the next entries of a tag need not write its row.
  const ttlMs = Math.min(2 * keepMs, limits.ttlMsMax)
  const neededMs = Math.min(keepMs, KEEP_MS_MAX)
  for (;;) {
    const rows = await getMany(store, keys, call)
    const nowMs = runtime.clock.wallMs()
    const comparisons: Comparison[] = []
    const operations: Operation[] = []
    const stamps = rows.map(({ value, version }, at): Stamp => {
      const row = decodeTag(value)
      const token = row?.token ?? runtime.random.id().toString(36)
      if (row === undefined || row.expiresAtMs < nowMs + neededMs) {
        const key = keys[at]!
        const next: TagRow = { token, expiresAtMs: nowMs + ttlMs }
        // Without the comparison, an extension could bring back a token that has just been invalidated.
        comparisons.push({ key, version })
        operations.push({ kind: 'put', key, value: utf8(JSON.stringify(next)), ttlMs })
      }
      return [tags[at]!, token]
    })
    if (operations.length === 0 || (await store.commit({ comparisons, operations }, call)).committed)
      return stamps
  }
}
