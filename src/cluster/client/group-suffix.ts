import { type GroupId, groupId } from '../../foundation/ids.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'

/** The system group, Raft group 0. A cursor or lease id without a group suffix belongs to it. */
export const FIRST_GROUP = groupId(0)

/**
 * Returns the suffix that names the Raft group in a cursor or lease id. The system group (group 0) has no suffix, which
 * keeps its strings compatible in both directions with releases that had only one Raft group.
 *
 * ```ts
 * groupSuffix(groupId(0), 10) // ''
 * groupSuffix(groupId(12), 10) // '-12'
 * ```
 */
export const groupSuffix = (group: GroupId, radix: 10 | 36): string =>
  group === FIRST_GROUP ? '' : `-${group.toString(radix)}`

/** Throws `invalid` for any group but the system group. */
export function requireFirstGroup(group: GroupId, what: string): void {
  if (group === FIRST_GROUP) return
  const advice = 'use it with the store that returned it'
  refuseArgument(`${what} belongs to group ${group}, and this store has group ${FIRST_GROUP} only`, advice)
}
