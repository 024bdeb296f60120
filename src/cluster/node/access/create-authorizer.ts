import type { GroupId } from '../../../foundation/ids.ts'
import type { Runtime } from '../../../runtime/runtime.ts'
import type { Group } from '../group/group.ts'
import { storedRow, userRowKey } from '../state-machine/row.ts'
import { Authorizer } from './authorizer.ts'

/**
 * Creates a node's authorizer. `system` is the Raft group that stores the users. `hasPrimary` identifies the groups of
 * primary-replica keyspaces, whose client sessions are opened in the system group.
 */
export const createAuthorizer = (
  runtime: Runtime,
  system: Group,
  hasPrimary: (group: GroupId) => boolean,
): Authorizer =>
  new Authorizer({
    users: system.stateMachine.users,
    keysOf: (lease) => system.stateMachine.keysOf(lease),
    sessionsUpTo: (group) =>
      group === system.id || hasPrimary(group) ? system.appliedIndex : Number.POSITIVE_INFINITY,
    appliedIndex: () => system.appliedIndex,
    rowIn: (from, to, end) => {
      for (const row of system.table.scan(userRowKey(from), userRowKey(to), end === 'last'))
        return storedRow(row)
      return undefined
    },
    nowMs: () => runtime.clock.monotonicMs(),
  })
