import type { Call } from '../core/call.ts'
import type { Connections } from './connections.ts'
import { hexOf } from './entry-row.ts'
import { leaseDueFromSql, sweptSql } from './schema/swept.ts'
import type { Writes } from './write/writes.ts'

/** A row that expired this long ago is overdue: the write lock is not free, or there is a backlog of expired rows. */
export const OVERDUE_MS = 1_000

/** The bound of a key range, as bytes or in the text format of bytea. */
type Bound = Uint8Array | string | null | undefined

const textOf = (bound: Bound): string | null | undefined =>
  bound instanceof Uint8Array ? `\\x${hexOf(bound)}` : bound

/**
 * Lets a strong read wait until its ranges have no overdue rows. Hiding such rows would be wrong, because a renewal
 * that has not committed yet can still extend them.
 */
export async function removeOverdueRows(
  { connections, writes }: { readonly connections: Connections; readonly writes: Writes },
  call: Call,
  ranges: readonly { readonly from: Bound; readonly to?: Bound }[],
): Promise<void> {
  const { schema } = connections
  // The bounds are those of a commit, because a read must not wait for a row that no commit removes.
  const isOverdue = (from: string): string =>
    `due >= (select ${from} from marks) and due < now() - interval '${OVERDUE_MS} milliseconds'`
  const text = `with marks as (${sweptSql(schema)})
    select from ${schema}.entry, unnest($1::bytea[], $2::bytea[]) as wanted (low, high)
    where (${isOverdue('entry_due')}
        or lease = any(array(select id from ${schema}.lease where ${isOverdue(leaseDueFromSql('cleaned_at', 'now()'))})))
      and key >= low and (high is null or key < high) limit 1`
  const values = [ranges.map(({ from }) => textOf(from)), ranges.map(({ to }) => textOf(to))]
  while ((await connections.query(call, { text, values })).length > 0) await writes.expireDue(call)
}
