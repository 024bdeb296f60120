import type { ReadOptions } from './key-value-store.ts'

/**
 * Whether any replica may serve this read. For engines that have only strong and eventual reads, and serve every level
 * in between with a strong read.
 */
export const allowsStaleRead = ({ consistency, session, read = 1 }: ReadOptions = {}): boolean =>
  consistency === 'eventual' && session === undefined && read === 1
