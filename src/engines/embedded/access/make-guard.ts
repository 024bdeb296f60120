import type { GroupId } from '../../../foundation/ids.ts'
import type { Runtime } from '../../../runtime/runtime.ts'
import type { Group } from '../group.ts'
import { Guard } from './guard.ts'

/** The guard of a node. `system` holds the users, and opens the sessions of each group that `hasPrimary`. */
export const makeGuard = (runtime: Runtime, system: Group, hasPrimary: (group: GroupId) => boolean): Guard =>
  new Guard({
    users: system.stateMachine.users,
    keysOf: (lease) => system.stateMachine.keysOf(lease),
    sessionsUpTo: (group) =>
      group === system.id || hasPrimary(group) ? system.appliedIndex : Number.POSITIVE_INFINITY,
    appliedIndex: () => system.appliedIndex,
    protocolVersion: () => system.stateMachine.protocolVersion,
    nowMs: () => runtime.clock.monotonicMs(),
  })
