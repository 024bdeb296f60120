import type { StoredFormat } from '../../../ports/key-value/store-format.ts'
import type { Row } from '../../storage/table/table.ts'
import { space, viewOf } from './row.ts'

export const versionRowKey: Uint8Array = Uint8Array.of(space.protocol)

/** The versions that a group's log has set. */
export interface RecordedVersions {
  readonly protocol: number
  /** Absent in a partition, and in a cluster that predates format numbers and was never migrated. */
  readonly store?: StoredFormat | undefined
}

/** The value is `protocol:u16`, and then `format:u16 isMigrating:u8` if the store has a format number. */
export function versionRow({ protocol, store }: RecordedVersions): Row {
  const value = new Uint8Array(store === undefined ? 2 : 5)
  viewOf(value).setUint16(0, protocol)
  if (store !== undefined) {
    viewOf(value).setUint16(2, store.format)
    value[4] = Number(store.isMigrating)
  }
  return { key: versionRowKey, value }
}

export function decodeVersionRow(value: Uint8Array): RecordedVersions {
  const protocol = viewOf(value).getUint16(0)
  if (value.length === 2) return { protocol }
  return { protocol, store: { format: viewOf(value).getUint16(2), isMigrating: value[4] === 1 } }
}
