import { wellFormed } from './resolve-request.ts'

export const PAUSE_MS_MAX = 1_000

/** Asks a partition's leader whether a range has changed. The bounds are strings with one character per byte. */
export interface SnapshotReadRequest {
  readonly from: string
  readonly to: string
  /** The log index after which to look for changes to the range: the `index` of an earlier response. */
  readonly since?: number | undefined
  /** A random id that identifies the scan that sends the request. */
  readonly reader: number
  /** The maximum time for which the partition pauses writes to the range on behalf of this scan. 0 ends the pause. */
  readonly pauseMs: number
}

export interface SnapshotReadResponse {
  readonly index: number
  readonly hasChanged: boolean
}

/** Returns undefined if the string is not a valid request. */
export const decodeSnapshotReadRequest = (json: string): SnapshotReadRequest | undefined =>
  wellFormed(
    () => JSON.parse(json) as SnapshotReadRequest,
    ({ from, to, since = 0, reader, pauseMs }) =>
      [from, to].every((bound) => typeof bound === 'string') &&
      [since, reader, pauseMs].every((number) => Number.isSafeInteger(number) && number >= 0) &&
      pauseMs <= PAUSE_MS_MAX,
  )
