import { utf8 } from '../../foundation/bytes.ts'

// Marker rows that keep a restored cluster from interfering with the external systems that the original cluster uses. A
// restore writes them, and the code that talks to those systems reads them.

export const LINKS = '+link\0'

export interface LinkPause {
  readonly by: 'operator' | 'restore'
  /**
   * The remote cluster's addresses, saved here while the replication link to that cluster is paused. A paused link has
   * an empty address list.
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

/** The key prefix of the internal topics that serve as outboxes, which hold events that wait to be relayed. */
export const OUTBOX_SEQUENCES = '+topic\0+'

/**
 * The key of the row that a store writes when it finds that it is a copy. It stays until an operator resumes the store.
 * Every user may read keys with the `+session` prefix.
 */
export const restoredKey: Uint8Array = utf8('+session\0restored')

export const RESTORED_WARNING =
  'this store was restored, copied or renamed. Its versions and fencing tokens have jumped ahead, and it leaves the outbox and the two-phase transactions of its original alone. If it replaces the original, run dure outbox resume'

/** Key of the row that holds the ID prefix of this store's two-phase transactions. */
export const TWO_PHASE_NAME = '+two-phase\0store'

/**
 * Each store gives its two-phase transaction IDs a unique prefix. A store that was restored from a backup remembers the
 * ID prefixes of its source stores in rows under this key prefix.
 */
export const INHERITED_TWO_PHASE_NAMES = `${TWO_PHASE_NAME}\0`
