import type { ReadOptions } from './key-value-store.ts'

/**
 * Whether a read with these options may be served by any replica, even a stale one. This is for engines that have only
 * strong and eventual reads. Such engines use a strong read for every consistency level in between.
 */
export const allowsStaleRead = ({ consistency, session, read = 1 }: ReadOptions = {}): boolean =>
  consistency === 'eventual' && session === undefined && read === 1
