import type { ReadOptions } from './key-value-store.ts'

/**
 * Whether the read's options allow any replica to serve it, even a stale one. It is meant for engines that have only
 * strong and eventual reads, which serve every consistency level in between with a strong read.
 */
export const allowsStaleRead = ({ consistency, session, read = 1 }: ReadOptions = {}): boolean =>
  consistency === 'eventual' && session === undefined && read === 1
