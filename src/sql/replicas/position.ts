/** A position in a primary's replication log (PostgreSQL's WAL or MariaDB's binary log). */
export interface Position {
  /**
   * Increases whenever another server becomes the primary. Positions in different epochs are not comparable, because
   * the failover may have lost writes.
   */
  readonly epoch: number
  readonly at: bigint
}

/** Whether position `by` includes every write up to `wanted`. */
export const isReached = (wanted: Position, by: Position): boolean =>
  by.epoch === wanted.epoch && by.at >= wanted.at

export const isLater = (one: Position, other: Position): boolean =>
  one.epoch === other.epoch ? one.at > other.at : one.epoch > other.epoch

export const formatPosition = ({ epoch, at }: Position): string => `${epoch.toString(36)}.${at.toString(36)}`

/** Parses a log position from its epoch and offset, both in base 36. */
export const parsePosition = (epoch: string, at: string): Position => ({
  epoch: Number.parseInt(epoch, 36),
  at: [...at].reduce((sum, digit) => sum * 36n + BigInt(Number.parseInt(digit, 36)), 0n),
})
