/** The maximum number of partitions that a sentence lists. Beyond it, the sentence gives their count. */
export const NAMED_MAX = 5
