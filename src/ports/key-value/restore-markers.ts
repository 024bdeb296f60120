import { utf8 } from '../../foundation/bytes.ts'

// The rows by which a restore keeps a copy away from what the original works with. The restore writes them, and blocks read them.

export const LINKS = '+link\0'

export interface LinkPause {
  readonly by: 'operator' | 'restore'
  /** The addresses of the other cluster. The link itself has none meanwhile, which also stops releases that cannot pause. */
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

/** While this row exists, no outbox relay publishes. No topic has the empty name. */
export const outboxPauseKey: Uint8Array = utf8('+outbox\0')

/** Holds the name that the ids of this store's two-phase transactions begin with. */
export const TWO_PHASE_NAME = '+two-phase\0store'

/** Under this prefix are the names of the stores that this one was restored from. */
export const INHERITED_TWO_PHASE_NAMES = `${TWO_PHASE_NAME}\0`
