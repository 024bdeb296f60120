import type { LogIndex, NodeId } from '../../../foundation/ids.ts'
import type { RowChange, TablePosition } from '../../storage/table/table.ts'
import type { ComparedRows } from './commit/compared-rows.ts'
import type { Stamp } from './commit/linked-keyspaces.ts'
import type { Mark } from './commit/tracked-keyspaces.ts'
import type { Moved } from './feed/feed-entry.ts'

/** An entry that is being applied, and the changes that it has made so far. */
export interface Work {
  readonly index: LogIndex
  readonly voters: readonly NodeId[]
  /** The encoded command. */
  readonly data: Uint8Array
  readonly changes: RowChange[]
  /** User keys that expired, or whose lease ended, with this entry. */
  readonly removed: Uint8Array[]
  /** Whether the command itself changed a row other than a chunk of a blob. */
  commits: boolean
  /** The indexes of the delete operations that found no row. */
  missed: number[] | undefined
  /** For each operation, the sequence number of its append. Undefined if nothing was appended. */
  numbers: readonly number[] | undefined
  /** The rows that a claim moved. */
  moved: Moved | undefined
  /** The change marks (rows that flag a key for reindexing) written because this commit bypassed a secondary index. */
  marks: readonly Mark[] | undefined
  /** The tags written for changed keys of linked keyspaces. */
  stamps: Stamp[] | undefined
  compared: ComparedRows | undefined
}

export const newWork = (data: Uint8Array, { index, membership }: TablePosition): Work => ({
  index,
  voters: membership.voters,
  data,
  changes: [],
  removed: [],
  commits: false,
  missed: undefined,
  numbers: undefined,
  moved: undefined,
  marks: undefined,
  stamps: undefined,
  compared: undefined,
})
