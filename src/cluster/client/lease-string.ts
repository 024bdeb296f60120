import { DureError } from '../../foundation/errors.ts'
import { type GroupId, groupId, type LeaseId, leaseId } from '../../foundation/ids.ts'
import { FIRST_GROUP, groupSuffix, requireFirstGroup } from './group-suffix.ts'

/** Decimal numbers, lowest form only: the lease, and its group unless it is the first. */
const FORM = /^([1-9]\d{0,15})(?:-([1-9]\d{0,15}))?$/

/**
 * The id of a lease as users and HTTP have it. Leases are numbered in each group by itself.
 *
 * ```ts
 * leaseString(leaseId(55)) // '55'
 * leaseString(leaseId(55), groupId(3)) // '55-3'
 * ```
 */
export const leaseString = (id: LeaseId, group: GroupId = FIRST_GROUP): string =>
  `${id}${groupSuffix(group, 10)}`

/** Errors: `invalid` for a text that is no id of a lease. */
export function parseLeaseString(text: string): { readonly group: GroupId; readonly id: LeaseId } {
  const [, id, group = '0'] = FORM.exec(text) ?? []
  if (Number.isSafeInteger(Number(id)) && Number.isSafeInteger(Number(group))) {
    return { group: groupId(Number(group)), id: leaseId(Number(id)) }
  }
  throw new DureError(
    'invalid',
    `the lease is ${JSON.stringify(text)}: give the id that its grant answered with`,
  )
}

/** The lease that a text names in a store of one group. Errors: `invalid`, also for a lease of another group. */
export function leaseOf(text: string): LeaseId {
  const { group, id } = parseLeaseString(text)
  requireFirstGroup(group, `the lease ${text}`)
  return id
}
