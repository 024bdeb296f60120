import type { SqlTransaction } from '../../ports/key-value/sql-transaction.ts'
import type { SqlBranch } from '../../ports/sql/sql-database.ts'
import { whileOpen } from '../../ports/sql/while-open.ts'

/**
 * Calls `run` with one SQL transaction per database. Any statement issued on them after `run` has settled is rejected.
 */
export async function withBranches<Name extends string, Result>(
  branches: ReadonlyMap<Name, SqlBranch>,
  run: (databases: Readonly<Record<Name, SqlTransaction>>) => Promise<Result>,
): Promise<Result> {
  let hasEnded = false
  const guarded = [...branches].map(([name, { sql }]) => [
    name,
    whileOpen(sql, `the database ${name}`, () => !hasEnded),
  ])
  try {
    return await run(Object.fromEntries(guarded))
  } finally {
    hasEnded = true
  }
}
