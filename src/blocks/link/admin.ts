import { utf8 } from '../../foundation/bytes.ts'
import type { CallOptions, KeyValueStore, Operation } from '../../ports/key-value/key-value-store.ts'
import type { Version } from '../../ports/key-value/version.ts'
import {
  checkpointKey,
  type Link,
  type LinkState,
  linkKey,
  linkPositionKey,
  linkStateKey,
  parseLink,
} from './link-rows.ts'

export { forgetDeletions, forgetRanks } from './old-tags.ts'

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
