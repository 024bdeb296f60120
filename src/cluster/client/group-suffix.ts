import { type GroupId, groupId } from '../../foundation/ids.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'

/** The group of every text that names none. */
export const FIRST_GROUP = groupId(0)

/**
 * What stands at the end of a cursor or of a lease's id for its Raft group: nothing for the first one. So texts from before
 * there were several groups stay valid, and programs of that time can read what a store with one group gives.
 *
 * ```ts
 * groupSuffix(groupId(0), 10) // ''
 * groupSuffix(groupId(12), 10) // '-12'
 * ```
 */
export const groupSuffix = (group: GroupId, radix: 10 | 36): string =>
  group === FIRST_GROUP ? '' : `-${group.toString(radix)}`

/** Errors: `invalid` for any group but the first: a store has no other yet. */
export function requireFirstGroup(group: GroupId, what: string): void {
  if (group === FIRST_GROUP) return
  const advice = 'use it with the store that gave it'
  refuseArgument(`${what} belongs to group ${group}, and this store has group ${FIRST_GROUP} only`, advice)
}
