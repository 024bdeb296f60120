import { utf8 } from '../../foundation/bytes.ts'
import type { ErrorDetails } from '../../foundation/error-details.ts'
import type { KeyRange } from '../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { parseRow } from '../core/rows/parse-row.ts'
import { PROJECTIONS } from './checkpoint-rows.ts'

/**
 * The stored reason why a version of a projection cannot continue. It is ignored once the checkpoint has advanced, so
 * it need not be deleted after recovery.
 */
export interface Stuck {
  readonly topic: string
  /** The checkpoint at the time of the failure, as a cursor. Absent if there was none. */
  readonly cursor?: string | undefined
  readonly error: string
  readonly errorDetails: ErrorDetails
}

export const STUCK_TTL_MS = 24 * 60 * 60_000

export const stuckKey = (projection: string, version: number | ''): Uint8Array =>
  utf8(`${PROJECTIONS}${projection}\0stuck\0${version}`)

export const stuckRange = (projection: string): KeyRange => prefixRange(stuckKey(projection, ''))

export const encodeStuck = (stuck: Stuck): Uint8Array => utf8(JSON.stringify(stuck))

export const readStuck = (key: Uint8Array, value: Uint8Array): Stuck =>
  parseRow<Stuck>(key, value, ({ topic, error }) => typeof topic === 'string' && typeof error === 'string')
