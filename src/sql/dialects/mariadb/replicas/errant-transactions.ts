import type { ServerReport } from '../../../replicas/server-report.ts'
import { lastNumbers } from './gtid-set.ts'

type Gtids = NonNullable<ServerReport['gtids']>

/** Describes the transactions that a MySQL replica has and its primary lacks, if there are any. */
export function explainErrantTransactions(replica: Gtids, primary: Gtids): string | undefined {
  const known = lastNumbers(primary.executed)
  const errant = [...lastNumbers(replica.executed)].flatMap(([source, last]) => {
    const first = (known.get(source) ?? 0n) + 1n
    // The primary may have written more since its report.
    if (last < first || source.startsWith(primary.server)) return []
    return first === last ? `${source}:${last}` : `${source}:${first}-${last}`
  })
  if (errant.length === 0) return undefined
  return `it has transactions that the primary lacks (${errant.join()}), as after "flush privileges" on the replica or a failover that lost writes. If they changed no data, commit an empty transaction with each of these GTIDs on the primary. Otherwise rebuild the replica`
}
