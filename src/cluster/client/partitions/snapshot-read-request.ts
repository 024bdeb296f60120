import { wellFormed } from './resolve-request.ts'

export const PAUSE_MS_MAX = 1_000

/** Asks the leader of a partition whether a range has changed. Its bounds are texts whose characters are bytes. */
export interface SnapshotReadRequest {
  readonly from: string
  readonly to: string
  /** The `index` of an earlier answer. */
  readonly since?: number | undefined
  /** Drawn at random for each list. */
  readonly reader: number
  /** Writes to the range wait for this reader, so long at most. 0 lets them go on. */
  readonly pauseMs: number
}

export interface SnapshotReadResponse {
  readonly index: number
  readonly hasChanged: boolean
}

/** Undefined for a text that is no such request. */
export const decodeSnapshotReadRequest = (json: string): SnapshotReadRequest | undefined =>
  wellFormed(
    () => JSON.parse(json) as SnapshotReadRequest,
    ({ from, to, since = 0, reader, pauseMs }) =>
      [from, to].every((bound) => typeof bound === 'string') &&
      [since, reader, pauseMs].every((number) => Number.isSafeInteger(number) && number >= 0) &&
      pauseMs <= PAUSE_MS_MAX,
  )
