import { DureError } from '../../foundation/errors.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { absent, type Version } from '../../ports/key-value/version.ts'
import { getLink } from './admin.ts'
import { type Link, linkKey, parseLink } from './link-rows.ts'
import type { LinkedStore } from './tagged-row.ts'

export type PeerStore = LinkedStore & Required<Pick<LinkedStore, 'getMany'>>

/**
 * Wraps the remote cluster of a link so that every read and commit also checks the remote side's link configuration.
 * The remote link must exist, not be paused, and have the same `generation` (pairing id) as the local link. This
 * prevents writes to a restored backup, or to an unrelated cluster at the same address.
 *
 * Each read also checks the link in `local`, because the sender notices a pause only at its next poll. It reads its
 * own row first, so no write that follows the pause is sent.
 */
export function fencedPeer(peer: PeerStore, link: Link, local?: KeyValueStore): LinkedStore {
  const key = linkKey({ keyspace: link.keyspace, other: link.own })
  let linkVersion: Version = absent
  return {
    async getMany(keys, options) {
      const [[row, ...rows], own] = await Promise.all([
        peer.getMany([key, ...keys], options),
        local && getLink(local, link, {}),
      ])
      const refusal = own?.link?.paused
        ? `${link.own} has paused the link: see dure link resume`
        : refusalOf(row!.exists ? parseLink(key, row!.value) : undefined, link)
      if (refusal !== undefined) throw new DureError('unavailable', refusal, { retryable: true })
      linkVersion = row!.version
      return rows
    },
    // A range only prepares a commit, which is fenced.
    range: (range, options) => peer.range(range, options),
    commit: (transaction, options) =>
      peer.commit(
        { ...transaction, comparisons: [...(transaction.comparisons ?? []), { key, version: linkVersion }] },
        options,
      ),
  }
}

function refusalOf(remote: Link | undefined, { keyspace, own, other, generation }: Link): string | undefined {
  if (remote === undefined)
    return `the cluster at the address of ${other} has no link of ${keyspace} with ${own}: see dure link create`
  if (remote.paused?.by === 'restore')
    return `the cluster at the address of ${other} is a restored copy: see dure link resume`
  if (remote.paused !== undefined) return `${other} has paused the link: see dure link resume`
  if (remote.generation !== generation)
    return `the cluster at the address of ${other} is linked with another ${own}: see dure link resume`
  return undefined
}
