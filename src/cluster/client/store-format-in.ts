import { type StoredFormat, UNNUMBERED_FORMAT } from '../../ports/key-value/store-format.ts'
import type { NodeStatus } from '../wire/node-status.ts'

export const storeFormatIn = (
  status: Pick<NodeStatus, 'store_format' | 'store_migrating'>,
): StoredFormat => ({
  format: status.store_format ?? UNNUMBERED_FORMAT,
  isMigrating: status.store_migrating ?? false,
})
