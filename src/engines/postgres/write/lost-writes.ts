// Evaluates the comparisons that depend on the writes of a handler; see `dependingOn`.
import { DureError } from '../../../foundation/errors.ts'
import { dependencyOf } from '../../../ports/key-value/handler-writes.ts'
import type { CommitResult, Comparison } from '../../../ports/key-value/key-value-store.ts'
import { absent } from '../../../ports/key-value/version.ts'
import { stateSql } from '../schema/tables.ts'

const isLost = (comparison: Comparison): boolean => dependencyOf(comparison)?.isLost === true

export const dependsOnLostWrite = (comparisons: readonly Comparison[] | undefined): boolean =>
  comparisons?.some(isLost) === true

/** The result of such a commit, which is not sent. Its other comparisons are evaluated if the caller repeats them. */
export const refusalOf = (comparisons: readonly Comparison[]): CommitResult => ({
  committed: false,
  found: comparisons.map((comparison) => (isLost(comparison) ? absent : comparison.version)),
})

/** The versions that a statement in the application's transaction must check. Throws if one is known to be lost. */
export function versionsToCheck(comparisons: readonly Comparison[] = []): number[] {
  if (dependsOnLostWrite(comparisons)) throw lostWriteError()
  return [...new Set(comparisons.flatMap((comparison) => dependencyOf(comparison)?.latest || []))]
}

/**
 * Whether one of `versions`, an SQL array, is lost. Unlike `require_commit`, it works in a snapshot that is older than the
 * version: a version beyond the last commit counts as lost only until the store has leapt on this run of the server.
 */
export const isAnyLostSql = (schema: string, versions: string): string =>
  `exists (select from unnest(${versions}) as seen
    where exists (select from ${schema}.timeline where after < seen and seen < until)
      or seen > (select commits from ${stateSql(schema)}) and not ${schema}.has_leapt())`

export const lostWriteError = (): DureError =>
  new DureError(
    'lease-lost',
    'nothing was written: a failover of PostgreSQL has lost an earlier write of this handler, so its attempt fails. Roll the transaction back',
  )
