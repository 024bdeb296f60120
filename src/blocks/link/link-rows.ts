import { concatBytes, equalBytes, utf8 } from '../../foundation/bytes.ts'
import { LINKS, type LinkPause } from '../../ports/key-value/restore-markers.ts'
import { parseRow } from '../core/rows/parse-row.ts'
import type { LinkProgress } from './link-progress.ts'

/** One cluster's configuration of a link, which replicates a keyspace between two clusters in both directions. */
export interface Link {
  readonly keyspace: string
  /** The names of this cluster and of the other one. */
  readonly own: string
  readonly other: string
  /** The peer addresses (`host:port`) of nodes of the other cluster. */
  readonly addresses: readonly string[]
  /** Which of two concurrent writes wins: the later one (last write wins), or the one in the named cluster. */
  readonly conflicts: 'newest' | `prefer:${string}`
  /**
   * Set while the link is paused, when nothing is replicated in either direction. Local changes still get their
   * timestamps for conflict resolution.
   */
  readonly paused?: LinkPause | undefined
  /**
   * Identifies this pairing of the two clusters, and is equal in both. It changes when a cluster is replaced, which
   * fences off the old one and forces a resync.
   */
  readonly generation?: string | undefined
  /**
   * Set if both clusters already stamped writes in their commits when the link was created. A row without a tag is then
   * older than the link.
   */
  readonly isStampedFromStart?: true | undefined
  /** Set if this cluster was restored from a backup: rows with smaller versions come from that backup. */
  readonly restoredVersion?: number | undefined
  /** The `restoredVersion` of the other cluster. */
  readonly otherRestoredVersion?: number | undefined
}

/** The progress that the replicating process last stored, at the time `notedMs`. */
export interface LinkState extends LinkProgress {
  readonly notedMs: number
}

const STATE_SPACE = '+link-state\0'
const nameOf = ({ keyspace, other }: Pick<Link, 'keyspace' | 'other'>): string => `${keyspace}\0${other}`

export const linkKey = (link: Pick<Link, 'keyspace' | 'other'>): Uint8Array => utf8(LINKS + nameOf(link))
export const linkStateKey = (link: Pick<Link, 'keyspace' | 'other'>): Uint8Array =>
  utf8(STATE_SPACE + nameOf(link))

const isLink = ({ keyspace, own, other, addresses }: Link): boolean =>
  [keyspace, own, other].every((name) => typeof name === 'string') && Array.isArray(addresses)

export const parseLink = (key: Uint8Array, value: Uint8Array): Link => parseRow(key, value, isLink)

/** Names the position up to which changes have been replicated to the other cluster. */
export const linkPositionKey = (link: Pick<Link, 'keyspace' | 'other' | 'generation'>): Uint8Array =>
  utf8(`+linked\0${link.keyspace}\0to ${link.other}${link.generation ? `\0${link.generation}` : ''}`)

/** The row that stores a position, with its unfinished scans. */
export const checkpointKey = (positionKey: Uint8Array): Uint8Array =>
  concatBytes([positionKey, utf8('\0checkpoint')])

const PROGRESS_SPACES = [utf8(STATE_SPACE), utf8('+linked\0')]

/** Whether a key is that of a link's state, position or checkpoint. */
export const isProgressKey = (key: Uint8Array): boolean =>
  PROGRESS_SPACES.some((space) => equalBytes(key.subarray(0, space.length), space))
