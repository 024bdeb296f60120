import type { ReadOptions } from './key-value-store.ts'

/** For engines that have strong and eventual reads only: every level in between is served by a strong read. */
export const allowsStaleRead = ({ consistency, session, read = 1 }: ReadOptions = {}): boolean =>
  consistency === 'eventual' && session === undefined && read === 1
