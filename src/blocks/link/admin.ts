import { concatBytes, utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import type {
  CallOptions,
  KeyValueStore,
  Operation,
  StoredRow,
} from '../../ports/key-value/key-value-store.ts'
import { isTag, type Tag, tagPrefix } from '../../ports/key-value/link-tags.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { absent, type Version } from '../../ports/key-value/version.ts'
import { parseRow } from '../core/rows/parse-row.ts'
import { readPages } from '../core/rows/read-pages.ts'
import { keyspacePrefix } from '../keyspace/key-codec.ts'
import {
  checkpointKey,
  type Link,
  type LinkState,
  linkKey,
  linkPositionKey,
  linkStateKey,
  parseLink,
} from './link-rows.ts'

type LinkId = Pick<Link, 'keyspace' | 'other'>

/** The configuration of a cross-cluster link as stored in one cluster, with the version of its row. */
export interface StoredLink {
  readonly link: Link | undefined
  readonly version: Version
}

export async function getLink(store: KeyValueStore, id: LinkId, options: CallOptions): Promise<StoredLink> {
  const key = linkKey(id)
  const { value, version } = await store.get(key, options)
  return { link: value && parseLink(key, value), version }
}

/**
 * Replaces a link's stored configuration. Returns false if the row has changed since `previous` was read. A new
 * `generation` means that one of the clusters was replaced, so the replication position is then deleted.
 */
export async function putLink(
  store: KeyValueStore,
  previous: StoredLink,
  link: Link,
  options: CallOptions,
): Promise<boolean> {
  const key = linkKey(link)
  const operations: Operation[] = [{ kind: 'put', key, value: utf8(JSON.stringify(link)) }]
  if (previous.link !== undefined && previous.link.generation !== link.generation) {
    const positionKey = linkPositionKey(previous.link)
    operations.push({ kind: 'delete', key: positionKey }, { kind: 'delete', key: checkpointKey(positionKey) })
  }
  const comparisons = [{ key, version: previous.version }]
  return (await store.commit({ comparisons, operations }, options)).committed
}

/** Returns whether the link existed. */
export async function deleteLink(store: KeyValueStore, id: LinkId, options: CallOptions): Promise<boolean> {
  return (await store.delete(linkKey(id), options)).existed
}

export async function putLinkState(store: KeyValueStore, id: LinkId, state: LinkState): Promise<void> {
  await store.put(linkStateKey(id), utf8(JSON.stringify(state)))
}

/** The cluster may be far away, so a page is large, and its commits are sent together. */
const PAGE_TAGS = 1_000
const COMMIT_TAGS = 100

/** Keeps a new link from replicating the deletions of a keyspace that has no link, such as those of a `clear`. */
export function forgetDeletions(store: KeyValueStore, keyspace: string, options: CallOptions): Promise<void> {
  const prefix = tagPrefix(keyspace)
  return forEachBatch(store, keyspace, options, async (tags) => {
    const keys = tags.map(({ key }) => concatBytes([keyspacePrefix(keyspace), key.subarray(prefix.length)]))
    // Comparisons find the missing keys without transferring any values.
    const comparisons = keys.map((key) => ({ key, version: absent }))
    const result = await store.commit({ comparisons, operations: [] }, options)
    const deleted = tags.filter((_, at) => result.committed || result.found[at] === absent)
    if (deleted.length > 0)
      await store.commit({ operations: deleted.map(({ key }) => ({ kind: 'delete', key })) }, options)
  })
}

/**
 * Removes the priority that the preferred cluster of a removed link gave its writes. Otherwise a value from before a
 * new link could win against a later write.
 */
export function forgetRanks(store: KeyValueStore, keyspace: string, options: CallOptions): Promise<void> {
  return forEachBatch(store, keyspace, options, async (rows) => {
    const operations = rows.flatMap(({ key, value, version }): Operation[] => {
      const { rank, of = version, ...tag } = parseRow<Tag>(key, value, isTag)
      return rank === undefined ? [] : [{ kind: 'put', key, value: utf8(JSON.stringify({ ...tag, of })) }]
    })
    if (operations.length === 0) return
    const comparisons = rows.map(({ key, version }) => ({ key, version }))
    if (!(await store.commit({ comparisons, operations }, options)).committed)
      throw new DureError('comparison-failed', `a link of ${keyspace} was changed meanwhile: run this again`)
  })
}

/** Passes the keyspace's tags to `handle`, in batches that fit into a commit. */
async function forEachBatch(
  store: KeyValueStore,
  keyspace: string,
  options: CallOptions,
  handle: (tags: readonly StoredRow[]) => Promise<void>,
): Promise<void> {
  for await (const page of readPages(store, prefixRange(tagPrefix(keyspace)), {
    ...options,
    limit: PAGE_TAGS,
  })) {
    const batches = Array.from({ length: Math.ceil(page.length / COMMIT_TAGS) }, (_, at) =>
      page.slice(at * COMMIT_TAGS, (at + 1) * COMMIT_TAGS),
    )
    await Promise.all(batches.map(handle))
  }
}
