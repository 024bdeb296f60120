import { concatBytes, utf8 } from '../../../foundation/bytes.ts'
import type { HintedRow } from '../../../ports/key-value/hinted-row.ts'
import type { Hint } from '../../../ports/key-value/job-hints.ts'
import { type Version, versionFromNumber } from '../../../ports/key-value/version.ts'
import {
  HINT_ROWS_MAX,
  OFFER_NOTIFICATION,
  OFFERED_HINT,
  PLACE_PATTERN,
  STAGED_NOTIFICATION,
} from '../schema/notifications.ts'

export type Notification =
  | { readonly type: 'staged' }
  /** A watched range has changed. */
  | { readonly type: 'change'; readonly id: number }
  | { readonly type: 'offer'; readonly permit: number; readonly version: Version }
  | HintNotification

export interface HintNotification {
  readonly type: 'hint'
  /** The id of a subscription, which is negative. */
  readonly id: number
  readonly kind: Hint['kind'] | typeof OFFERED_HINT
  readonly rows: readonly HintedRow[]
}

const NUMBER = '[0-9]{1,16}'
const CHANGE = new RegExp(`^${NUMBER}$`)
const OFFER = new RegExp(`^${OFFER_NOTIFICATION} ${NUMBER} ${NUMBER}$`)
const HINT = new RegExp(
  `^-${NUMBER} (claim|scan|standby|reserve|${OFFERED_HINT})( ${NUMBER}:(${PLACE_PATTERN})?){0,${HINT_ROWS_MAX}}$`,
)

/**
 * Returns undefined for a payload that Dure cannot have sent. Any other may still be forged. `prefixOf` returns the key
 * prefix of a subscription's queue, so a hint cannot name a row outside it.
 */
export function parseNotification(
  payload: string,
  prefixOf: (subscription: number) => Uint8Array | undefined,
): Notification | undefined {
  if (payload === STAGED_NOTIFICATION) return { type: 'staged' }
  if (CHANGE.test(payload)) return { type: 'change', id: Number(payload) }
  const [first, second, ...rest] = payload.split(' ')
  if (OFFER.test(payload))
    return { type: 'offer', permit: Number(second), version: versionFromNumber(Number(rest[0])) }
  const prefix = HINT.test(payload) ? prefixOf(Number(first)) : undefined
  if (prefix === undefined) return undefined
  const rows = rest.map((row) => parseRow(prefix, row))
  return { type: 'hint', id: Number(first), kind: second as HintNotification['kind'], rows }
}

function parseRow(prefix: Uint8Array, row: string): HintedRow {
  const [version, place] = row.split(':')
  return {
    key: concatBytes([prefix, utf8(place!.replaceAll('/', '\0'))]),
    version: versionFromNumber(Number(version)),
  }
}
