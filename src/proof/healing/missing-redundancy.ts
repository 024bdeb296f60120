import { encodeKey } from '../../blocks/keyspace/key-codec.ts'
import { QUORUM_REPLICAS_GROUP } from '../../cluster/node/group/startup/recover.ts'
import { copyOf } from '../../cluster/node/replication/quorum/replica-codec.ts'
import { visibleValues } from '../../cluster/node/replication/quorum/visible-values.ts'
import { storedRow, userRowKey } from '../../cluster/node/state-machine/row.ts'
import type { Table } from '../../cluster/storage/table/table.ts'
import { text } from '../../foundation/bytes.ts'
import type { GroupId } from '../../foundation/ids.ts'
import type { KeyspaceKind } from '../operations/keyspace-kinds.ts'
import type { Ledger } from '../operations/ledger.ts'
import { replicasOf } from './keyspace-load.ts'

export interface LiveNode {
  readonly id: number
  readonly zone: string | undefined
  readonly isVoter: boolean
  readonly tables: readonly (readonly [GroupId, Table])[]
}

export type Writes = Pick<Ledger<KeyspaceKind>, 'kind' | 'acknowledged' | 'isRemoved'>

/**
 * Looks for each acknowledged write in the tables of the live nodes, without asking the cluster where it should be.
 * Describes the first one that is on too few nodes or in too few zones, or that is stored although it was deleted.
 */
export function missingRedundancy(
  ledgers: readonly Writes[],
  nodes: readonly LiveNode[],
): string | undefined {
  const voters = nodes.filter(({ isVoter }) => isVoter)
  for (const ledger of ledgers) {
    const { kind } = ledger
    const replicas = Math.min(replicasOf(kind), nodes.length)
    const zones = Math.min(replicas, zoneCount(voters))
    for (const id of ledger.acknowledged) {
      const holders = nodes.filter((node) => kind.shows(storedValues(node, kind, id), id))
      const found = `write ${id} of ${kind.name} is on nodes [${holders.map((node) => node.id)}]`
      if (ledger.isRemoved(id)) {
        if (holders.length > 0) return `the deleted ${found}`
      } else if (holders.length < replicas || zoneCount(holders) < zones) {
        return `${found}, instead of ${replicas} nodes in ${zones} zones`
      }
    }
  }
  return undefined
}

const zoneCount = (nodes: readonly LiveNode[]): number =>
  new Set(nodes.map(({ id, zone }) => zone ?? id)).size

function storedValues({ tables }: LiveNode, kind: KeyspaceKind, id: number): unknown[] {
  const key = userRowKey(encodeKey(kind.name, kind.keyOf(id)))
  return tables.flatMap(([group, table]) => {
    const value = table.get(key)
    if (value === undefined) return []
    const row = storedRow({ key, value })
    const values = group === QUORUM_REPLICAS_GROUP ? visibleValues(copyOf(row)) : [row.value]
    return values.map((bytes): unknown => JSON.parse(text(bytes)))
  })
}
