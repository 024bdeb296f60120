import type { RangeComparison } from '../../ports/key-value/key-value-store.ts'
import { absent, isNewer } from '../../ports/key-value/version.ts'
import type { CommandRange } from '../wire/command/command.ts'

/** Summarizes the rows that were read from a range as their count and newest version, which is what a commit compares. */
export const commandRange = ({ from, to, rows }: RangeComparison): CommandRange => ({
  from,
  to,
  rowCount: rows.length,
  newest: rows.reduce((newest, { version }) => (isNewer(version, newest) ? version : newest), absent),
})
