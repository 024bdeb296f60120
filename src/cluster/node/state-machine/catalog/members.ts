import { text, utf8 } from '../../../../foundation/bytes.ts'
import { type LogIndex, logIndex, type NodeId, nodeId } from '../../../../foundation/ids.ts'
import type { MembershipChange } from '../../../../protocols/raft/membership.ts'
import type { RowChange, Table } from '../../../storage/table/table.ts'
import { DIRECTORY_IDS_VERSION } from '../../../wire/protocol-version.ts'
import { space, viewOf } from '../row.ts'

/** Where a member listens. */
export interface MemberAddresses {
  readonly node: NodeId
  /** The `host:port` for peers and clients. */
  readonly peer: string
  /** The HTTP address; '' if unknown. */
  readonly http: string
  /**
   * The id of the data directory with which a node has joined; '' until it first starts. Absent for founders, and for
   * nodes that were added before `DIRECTORY_IDS_VERSION`.
   */
  readonly directoryId?: string
}

export interface MemberRecord extends MemberAddresses {
  /**
   * The log index at which the member was removed, or undefined for a current member. A removed member's ID is never
   * reused, because its Raft state may still exist on a disk.
   */
  readonly removedAt: LogIndex | undefined
}

/**
 * The current and former members and their addresses. They are replicated, so that a node started with an
 * outdated command line still finds the others. Only membership entries change them, and those carry the
 * addresses, so membership and addresses always agree.
 */
export class Members {
  readonly #records = new Map<NodeId, MemberRecord>()

  /** Loads the member records from the table. Called at startup and after a snapshot is installed. */
  load(table: Table): void {
    this.#records.clear()
    for (const row of table.scan(new Uint8Array([space.member]), new Uint8Array([space.member + 1]))) {
      const record = decodeRecord(row.key, row.value)
      this.#records.set(record.node, record)
    }
  }

  get(node: NodeId): MemberRecord | undefined {
    return this.#records.get(node)
  }

  get all(): readonly MemberRecord[] {
    return [...this.#records.values()]
  }

  /** Applies the membership change at log index `index`, and returns the row changes that persist it. */
  apply(change: MembershipChange, index: LogIndex, protocolVersion: number): RowChange[] {
    const told = new Map(decodeAddresses(change.context).map((addresses) => [addresses.node, addresses]))
    const changes: RowChange[] = []
    for (const { kind, node } of change.steps) {
      if (node === 0) continue
      const before = this.#records.get(node)
      const { peer = '', http = '' } = told.get(node) ?? before ?? {}
      const removedAt = kind === 'remove' ? index : undefined
      // Nodes of an older version ignore the id, and all nodes must store the same row.
      const toldId = protocolVersion >= DIRECTORY_IDS_VERSION ? told.get(node)?.directoryId : undefined
      const record: MemberRecord = { node, peer, http, removedAt, ...withId(toldId ?? before?.directoryId) }
      const isSame = before?.peer === peer && before.http === http && before.removedAt === removedAt
      if (isSame && before.directoryId === record.directoryId) continue
      this.#records.set(node, record)
      changes.push({ key: rowKey(node), value: encodeRecord(record) })
    }
    return changes
  }
}

/** Encodes the addresses that a membership change carries to all nodes. */
export function encodeAddresses(members: readonly MemberAddresses[]): Uint8Array {
  return utf8(
    JSON.stringify(
      members.map(({ node, peer, http, directoryId }) => [node, peer, http, ...listed(directoryId)]),
    ),
  )
}

/** Never throws: malformed data yields no addresses. */
function decodeAddresses(context: Uint8Array | undefined): readonly MemberAddresses[] {
  if (context === undefined || context.length === 0) return []
  let given: unknown
  try {
    given = JSON.parse(text(context))
  } catch {
    return []
  }
  if (!Array.isArray(given)) return []
  return given.flatMap((entry: unknown): MemberAddresses[] => {
    if (!Array.isArray(entry)) return []
    const [node, peer, http, directoryId] = entry as unknown[]
    if (typeof node !== 'number' || typeof peer !== 'string' || typeof http !== 'string') return []
    return [{ node: nodeId(node), peer, http, ...withId(directoryId) }]
  })
}

const withId = (directoryId: unknown): Pick<MemberAddresses, 'directoryId'> =>
  typeof directoryId === 'string' ? { directoryId } : {}

const listed = (directoryId: string | undefined): string[] => (directoryId === undefined ? [] : [directoryId])

function rowKey(node: NodeId): Uint8Array {
  const key = new Uint8Array(5)
  key[0] = space.member
  viewOf(key).setUint32(1, node)
  return key
}

const encodeRecord = ({ peer, http, removedAt, directoryId }: MemberRecord): Uint8Array =>
  utf8(JSON.stringify([peer, http, removedAt ?? 0, ...listed(directoryId)]))

function decodeRecord(key: Uint8Array, value: Uint8Array): MemberRecord {
  const [peer, http, removedAt, directoryId] = JSON.parse(text(value)) as [string, string, number, string?]
  return {
    node: nodeId(viewOf(key).getUint32(1)),
    peer,
    http,
    removedAt: removedAt === 0 ? undefined : logIndex(removedAt),
    ...withId(directoryId),
  }
}
