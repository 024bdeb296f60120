import { utf8 } from '../../foundation/bytes.ts'

// Marker rows that keep a restored cluster from interfering with the external systems that the original cluster uses. A
// restore writes them, and the code that talks to those systems reads them.

export const LINKS = '+link\0'

export interface LinkPause {
  readonly by: 'operator' | 'restore'
  /**
   * The other cluster's addresses, saved here while replication to it is paused. The link's own address list is emptied
   * meanwhile, which also stops older releases that do not support pausing.
   */
  readonly addresses: readonly string[]
}

interface Pausable {
  readonly addresses: readonly string[]
  readonly paused?: LinkPause | undefined
}

export function pausedLink<Link extends Pausable>(link: Link, by: LinkPause['by']): Link {
  if (link.paused?.by === 'restore') return link
  return { ...link, addresses: [], paused: { by, addresses: (link.paused ?? link).addresses } }
}

/**
 * The key of the row that pauses all outbox relays: while it exists, none publishes. It cannot collide with a topic's
 * outbox rows, because a topic's name is never empty.
 */
export const outboxPauseKey: Uint8Array = utf8('+outbox\0')

/** Key of the row that holds the ID prefix of this store's two-phase transactions. */
export const TWO_PHASE_NAME = '+two-phase\0store'

/**
 * Key prefix of the rows that hold inherited ID prefixes of two-phase transactions: those of the stores from whose
 * backups this store was restored.
 */
export const INHERITED_TWO_PHASE_NAMES = `${TWO_PHASE_NAME}\0`
