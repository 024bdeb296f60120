import { FieldReader } from '../../../foundation/field-reader.ts'

/** `ResponseHeader { cluster_id = 1, member_id = 2, revision = 3, raft_term = 4 }`: field 1 of every response. */
export interface Header {
  /** The cluster id in hexadecimal, as etcd's own tools print it, padded with zeros. */
  readonly clusterId: string
  /** The store's revision at the time of the response. For a transaction that wrote, the revision of its write. */
  readonly revision: number
}

export function decodeHeader(message: Uint8Array): Header {
  const reader = new FieldReader(message)
  let clusterId = ''
  let revision = 0
  while (reader.next()) {
    if (reader.field === 1) clusterId = reader.hex
    else if (reader.field === 3) revision = reader.number
  }
  return { clusterId, revision }
}

/** The default for messages without a header. */
export const noHeader: Header = { clusterId: '', revision: 0 }
