/** A sentence names no more partitions than this. It counts the rest. */
export const NAMED_MAX = 5
