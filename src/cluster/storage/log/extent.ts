/** An extent is closed once it has this size. It is the unit in which entries are read back. */
const EXTENT_BYTES = 1 << 20

/** Consecutive batches of one segment. All groups share it, so that one read can serve several of them. */
export interface Extent {
  readonly segment: number
  readonly startBytes: number
  /** The end of its last durable batch. */
  endBytes: number
}

/** The extent of a batch that begins at `offsetBytes`: the one of the previous batch, or a new one. */
export function extentAt(previous: Extent | undefined, segment: number, offsetBytes: number): Extent {
  if (previous?.segment === segment && offsetBytes - previous.startBytes < EXTENT_BYTES) return previous
  return { segment, startBytes: offsetBytes, endBytes: offsetBytes }
}
