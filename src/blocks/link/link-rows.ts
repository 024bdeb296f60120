import { utf8 } from '../../foundation/bytes.ts'
import { LINKS, type LinkPause } from '../../ports/key-value/restore-markers.ts'
import { parseRow } from '../core/rows/parse-row.ts'
import type { LinkProgress } from './link-progress.ts'

/** What one of two linked clusters knows: its nodes copy its changes to the other one. */
export interface Link {
  readonly keyspace: string
  /** How this cluster and the other one are called. */
  readonly own: string
  readonly other: string
  /** Nodes of the other one, `host:port` of their peer ports. */
  readonly addresses: readonly string[]
  /** Which of two writes that did not know of each other stays: the later one, or that of the named cluster. */
  readonly conflicts: 'newest' | `prefer:${string}`
  /** Nothing is copied in either direction meanwhile. Changes are still tagged. */
  readonly paused?: LinkPause | undefined
  /** The same in both clusters. It changes when one of them is replaced, which fences off the old one and has all keys compared again. */
  readonly generation?: string | undefined
  /** Set in a restored cluster: rows with smaller versions come from the backup. */
  readonly restoredVersion?: number | undefined
  /** The same of the other cluster. */
  readonly otherRestoredVersion?: number | undefined
}

/** As the process that copies has noted it last. */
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

/** The row that records how far the changes were copied to the other cluster. */
export const linkPositionKey = (link: Pick<Link, 'keyspace' | 'other' | 'generation'>): Uint8Array =>
  utf8(`+linked\0${link.keyspace}\0to ${link.other}${link.generation ? `\0${link.generation}` : ''}`)
