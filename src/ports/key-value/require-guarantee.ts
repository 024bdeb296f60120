import { DureError } from '../../foundation/errors.ts'
import type { Guarantees } from './guarantees.ts'

/** The guarantees that a keyspace requires of an engine. An omitted property is not required. */
export type RequiredGuarantees = Partial<Omit<Guarantees, 'engine'>>

/** The levels of each guarantee, from weakest to strongest. */
const levels = {
  read: ['eventual', 'strong'],
  durability: ['memory', 'synced', 'majority-synced'],
  commit: ['key', 'partition'],
  idempotentRetries: [false, true],
  watch: [false, true],
  leases: [false, true],
  sqlTransactions: [false, true],
  leaderless: [false, true],
  partitions: [false, true],
  changeTracking: [false, true],
} as const satisfies { [Name in keyof RequiredGuarantees]-?: readonly NonNullable<Guarantees[Name]>[] }

/**
 * Throws `unsupported`, naming the level that the engine does provide, if a guarantee is weaker than required. Stronger
 * guarantees are accepted.
 *
 * ```ts
 * requireGuarantee(store.guarantees, { read: 'strong', durability: 'majority-synced' })
 * ```
 */
export function requireGuarantee(guarantees: Guarantees, required: RequiredGuarantees): void {
  for (const name of Object.keys(levels) as (keyof RequiredGuarantees)[]) {
    const order: readonly unknown[] = levels[name]
    if (required[name] === undefined || order.indexOf(guarantees[name]) >= order.indexOf(required[name]))
      continue
    throw new DureError(
      'unsupported',
      `${name} "${required[name]}" is required, but the engine "${guarantees.engine}" provides only ` +
        `"${guarantees[name]}": lower the requirement, or choose another engine`,
    )
  }
}
