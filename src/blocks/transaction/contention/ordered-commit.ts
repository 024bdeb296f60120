import type { CommitResult, Comparison, Operation } from '../../../ports/key-value/key-value-store.ts'
import { limits } from '../../../ports/key-value/limits.ts'
import { absent } from '../../../ports/key-value/version.ts'
import { isRefusal } from '../../core/batching/call-batcher.ts'
import type { Changes } from '../participant.ts'
import type { UsedKey } from '../used-keys.ts'
import { footprintsOf, invalidates, type UsedRows } from './footprint.ts'
import type { Priority } from './priority.ts'
import type { PriorityTable, PriorityTables } from './priority-table.ts'

/** Sends a commit. `flags` are compared after the transaction's own comparisons. */
export type SendCommit = (
  operations: readonly Operation[],
  flags: readonly Comparison[],
) => Promise<CommitResult>

export interface OrderedAttempt {
  readonly writes: readonly Pick<UsedKey, 'keyspace' | 'key'>[]
  readonly usedRows: UsedRows
}

interface OrderedCall {
  readonly tables: PriorityTables
  readonly priority: Priority | undefined
  /** Awaits `work`, but rejects at the call's deadline or when its signal fires. */
  readonly within: (work: Promise<unknown>) => Promise<unknown>
}

/** Reads a key's priority table beside the key itself, if the commit will need it. */
export function prefetchTable(
  tables: PriorityTables,
  { keyspace, key }: Pick<UsedKey, 'keyspace' | 'key'>,
): void {
  const table = tables.of(keyspace)
  if (table.isContended || !table.sharesCommitWith(key)) void table.refresh()
}

/** Commits an attempt. Returns undefined instead if that would invalidate the reads of an older transaction. */
export async function commitInOrder(
  { tables, priority, within }: OrderedCall,
  attempt: OrderedAttempt,
  { comparisons, operations }: Changes,
  send: SendCommit,
): Promise<CommitResult | undefined> {
  const written: PriorityTable[] = []
  let canShare = true
  for (const { keyspace, key } of attempt.writes) {
    const table = tables.of(keyspace)
    if (written.includes(table)) continue
    written.push(table)
    canShare &&= table.sharesCommitWith(key)
  }
  const deletions = priority?.deletions ?? []
  canShare &&=
    Math.max(comparisons.length + written.length, operations.length + deletions.length) <=
    limits.commitOperationsMax
  let unchecked = written
  for (;;) {
    const contended = unchecked.filter(({ isContended }) => isContended)
    if (contended.length > 0) {
      unchecked = unchecked.filter(({ isContended }) => !isContended)
      await within(Promise.all(contended.map((table) => table.refresh())))
      if (invalidatesOlder(tables, priority, attempt)) return undefined
    }
    if (!canShare || unchecked.length + deletions.length === 0) {
      for (const table of unchecked) void table.refresh()
      return send(operations, [])
    }
    let result: CommitResult
    try {
      const flags = unchecked.map(({ noFlag }) => noFlag)
      result = await send(deletions.length === 0 ? operations : [...operations, ...deletions], flags)
    } catch (error) {
      if (!isRefusal(error)) throw error
      // The added rows may be the cause: some keyspaces commit only one key.
      result = await send(operations, [])
      for (const table of written) table.separate()
      return result
    }
    if (result.committed) {
      priority?.onDeleted()
      return result
    }
    const { found } = result
    const flagged = unchecked.filter((_, i) => found[comparisons.length + i] !== absent)
    for (const table of flagged) table.invalidate()
    if (flagged.length === 0 || comparisons.some(({ version }, i) => version !== found[i]))
      return { committed: false, found: found.slice(0, comparisons.length) }
  }
}

const invalidatesOlder = (
  tables: PriorityTables,
  priority: Priority | undefined,
  attempt: OrderedAttempt,
): boolean =>
  [...footprintsOf(attempt.usedRows)].some(([keyspace, own]) =>
    tables
      .of(keyspace)
      .entries.some((other) => (priority?.isYoungerThan(other) ?? true) && invalidates(own, other)),
  )
