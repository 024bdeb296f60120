import type { BlockContext } from './block-context.ts'

/** Rewrites one kind of stored data for a new format. No other process uses the store meanwhile. */
export interface Migration {
  /** What it does, such as `index the runs of sagas`. It is shown as progress, and identifies the migration in a checkpoint. */
  readonly name: string
  /** It runs on the stores whose format is lower than this. */
  readonly format: number
  /**
   * Works in short steps of bounded size, and yields after each. After a crash it is called with the position of some earlier step, or
   * with none, so repeating a step must change nothing. A row that cannot be decoded stays as it is.
   */
  run(context: BlockContext, position: string | undefined): AsyncIterable<MigrationStep>
}

export interface MigrationStep {
  /** Where to continue. */
  readonly position: string
  /** The number of rows that this step has read. */
  readonly rowCount: number
}
