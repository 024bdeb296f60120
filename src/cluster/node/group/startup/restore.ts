import { DureError } from '../../../../foundation/errors.ts'
import { mark } from '../../../../foundation/marks.ts'
import type { RestoredState } from '../../../../protocols/raft/core.ts'
import { REPLACE_NODE } from '../../../storage/identity/replace-node.ts'
import type { RecoveredGroup } from '../../../storage/log/log.ts'
import type { TablePosition } from '../../../storage/table/table.ts'

/**
 * Restores one group from its log and its table after a stop. The two are written separately, so their positions may
 * differ:
 *
 * | case | log | table | meaning | action |
 * | --- | --- | --- | --- | --- |
 * | @A | empty | at 0 | a new group | starts at 0 |
 * | @B | holds the table's position, same term | anywhere in it | the usual case: not all applied entries were flushed | the tail is applied again |
 * | @C | starts after the table's position | before it | the log was truncated past the table: rows are lost | refused: `corrupt` |
 * | @D | ends before the table's position | after it | crash between installing a snapshot and resetting the log | the core resets its log to the table |
 * | @E | holds the table's position with another term | in it | as @D, with a log that had diverged | the core resets its log to the table |
 */
export function restoreGroup(found: RecoveredGroup, position: TablePosition): RestoredState {
  const { base, entries, hardState } = found
  if (position.index < base.index) {
    throw new DureError(
      'corrupt',
      `group ${found.group}: the log starts after index ${base.index}, but the table ends at ${position.index}, so the entries between are lost: ${REPLACE_NODE}`,
    )
  }
  const held = position.index - base.index
  if (held > entries.length) mark('node/restored-with-reset-log')
  else if (held < entries.length) mark('node/restored-with-log-tail')
  return { hardState, log: { base, entries }, applied: position }
}
