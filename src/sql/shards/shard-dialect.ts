import type { LogEventName } from '../../foundation/log-events.ts'
import type { Position } from '../replicas/position.ts'
import type { ShardState } from './discover-map.ts'
import type { RowCounts, RowReader } from './existing-rows.ts'
import type { GeneratedColumn } from './id-counters.ts'
import type { RunningStatement } from './running-statements.ts'
import type { ShardMap, SlotMove } from './shard-map.ts'
import type { ShardTables } from './shard-options.ts'
import type { WriteChecks } from './write-checks.ts'

/** A number of rows of one table that have this shard key. A key may be listed more than once. */
export interface KeyCount {
  readonly table: string
  readonly key: string
  readonly count: number
}

export type WarnOnce = (event: LogEventName, message: string) => void

export interface MoveContext extends SlotMove {
  readonly tables: ShardTables
  /** The shard map version after the move. */
  readonly version: number
}

/** The operations that a dialect provides to the router. */
export interface ShardDialect extends RowReader {
  /**
   * Creates Dure's bookkeeping tables on a shard if they are missing. Returns the log position that a replica must
   * reach to see the tables.
   */
  readonly prepare: (map: ShardMap, shard: string) => Promise<Position | undefined>
  readonly writeChecks: WriteChecks
  readonly requirePosition: (shard: string, position: Position) => void
  /** Reads which database a shard is, and which hash slots it owns. A shard that was never used has no state. */
  readonly inspect: (
    shard: string,
  ) => Promise<{ readonly identity: string; readonly state: ShardState | undefined }>
  /**
   * Calls `onKey` for the shard keys in these hash slots that have rows on the shard. It skips tables whose key cannot
   * be read, which `check` refuses before they would move.
   */
  readonly countKeysIn: (
    shard: string,
    tables: ShardTables,
    slots: readonly number[],
    onKey: (found: KeyCount) => void,
  ) => Promise<void>
  /** Lists the shard's tables, each with the type of its shard key if `tables` names one of its columns. */
  readonly readKeyTypes: (
    shard: string,
    tables: ShardTables,
  ) => Promise<ReadonlyMap<string, string | undefined>>
  /** Counts the rows whose shard key is null, in the same tables as `countKeysIn`. */
  readonly countNullKeys: (shard: string, tables: ShardTables) => Promise<RowCounts>
  /** Throws if the schemas of the two shards would keep rows from being copied exactly. */
  readonly check: (moving: MoveContext) => Promise<void>
  /**
   * A checksum of all rows of a reference table. It omits generated columns, and timestamps outside unique keys, which
   * differ when one statement runs on each shard.
   */
  readonly checksumReference: (shard: string, table: string) => Promise<string>
  /**
   * Calls `use` with the sharded tables' columns whose values the shard generates, and with the sequences that may fill
   * any column. They are valid until it returns.
   */
  readonly useGenerated: (
    shard: string,
    tables: ShardTables,
    use: (columns: readonly GeneratedColumn[]) => Promise<void>,
  ) => Promise<void>
  /** Lists the statements of other connections on the shard's primary, as far as the user may see them. */
  readonly runningStatements: (shard: string) => Promise<readonly RunningStatement[]>
  /**
   * Recovers a move that may have been interrupted, so that either its source or its target shard owns its hash slots.
   */
  readonly recover: (moving: MoveContext) => Promise<void>
  /** Moves the hash slots and their rows, and returns the log positions of both databases afterwards. */
  readonly move: (moving: MoveContext) => Promise<readonly [from: Position, to: Position]>
}
