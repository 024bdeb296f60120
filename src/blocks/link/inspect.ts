import { utf8 } from '../../foundation/bytes.ts'
import type { KeyValueStore, ReadOptions } from '../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { LINKS } from '../../ports/key-value/restore-markers.ts'
import { type OnMalformed, parseRow, rethrow } from '../core/rows/parse-row.ts'
import { settingsOf } from '../keyspace/create-keyspace.ts'
import { type Link, type LinkState, linkKey, linkStateKey, parseLink } from './link-rows.ts'

export interface LinkSummary extends Link {
  readonly state: LinkState | undefined
}

/** All links of a cluster, each with its last stored progress. */
export async function listLinks(store: KeyValueStore, options: ReadOptions): Promise<LinkSummary[]> {
  const links = await readLinks(store, options)
  return Promise.all(
    links.map(async (link) => ({ ...link, state: await readLinkState(store, link, options) })),
  )
}

/** All links of a cluster. */
export async function readLinks(
  store: KeyValueStore,
  options: ReadOptions = {},
  onMalformed: OnMalformed = rethrow,
): Promise<Link[]> {
  const found: Link[] = []
  for await (const { key, value } of store.range(prefixRange(utf8(LINKS)), options)) {
    try {
      found.push(parseLink(key, value))
    } catch (error) {
      onMalformed(error)
    }
  }
  return found
}

async function readLinkState(
  store: KeyValueStore,
  link: Link,
  options: ReadOptions = {},
): Promise<LinkState | undefined> {
  const { value, version } = await store.get(linkStateKey(link), options)
  const state = value && parseRow<LinkState>(linkStateKey(link), value, ({ notedMs }) => notedMs >= 0)
  if (state === undefined) return undefined
  // A keyspace can be created after its link. The link then sees no changes, which looks like having no lag.
  const { copy = 'consensus' } = (await settingsOf(store, link.keyspace, options)) ?? {}
  if (copy !== 'consensus') {
    const problem = 'a leaderless or primary keyspace is not replicated: link an ordinary keyspace'
    return { ...state, waitingSinceMs: state.notedMs, problem }
  }
  // A link that was just resumed has not yet counted the changes of its pause.
  const isOutdated = link.paused === undefined && (await store.get(linkKey(link), options)).version > version
  return isOutdated ? { ...state, waitingSinceMs: state.waitingSinceMs ?? state.notedMs } : state
}
