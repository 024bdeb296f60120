import { text } from '../../../../foundation/bytes.ts'
import type { KeyRange, KeyValueStore, StoredRow } from '../../../../ports/key-value/key-value-store.ts'
import { partsOf } from '../storage/group-rows.ts'

/** The membership rows of a consumer group. The maps are by slot (virtual partition). */
interface MembershipRows {
  readonly members: string[]
  /** The id of each owner. */
  readonly owners: Map<number, string>
  readonly ownerRows: Map<number, StoredRow>
  readonly inUse: Map<number, StoredRow>
  readonly polledReplays: StoredRow[]
  readonly requests: StoredRow[]
}

export async function readMembership(store: KeyValueStore, range: KeyRange): Promise<MembershipRows> {
  const found: MembershipRows = {
    members: [],
    owners: new Map(),
    ownerRows: new Map(),
    inUse: new Map(),
    polledReplays: [],
    requests: [],
  }
  for await (const row of store.range(range)) {
    const [, kind, name = ''] = partsOf(row.key)
    if (kind === 'member') found.members.push(name)
    else if (kind === 'owner') {
      found.owners.set(Number(name), text(row.value))
      found.ownerRows.set(Number(name), row)
    } else if (kind === 'again') found.polledReplays.push(row)
    else if (kind === 'request') found.requests.push(row)
    else if (kind === 'used') found.inUse.set(Number(name), row)
  }
  return found
}
