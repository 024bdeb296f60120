import type { KeyspaceKind } from './kinds.ts'
import { type LevelName, levelNames } from './levels.ts'
import { type Finding, runTrial, type Trial } from './run-trial.ts'

export interface CellRequest {
  readonly kind: KeyspaceKind
  readonly level: LevelName
  /** The number of runs that a guarantee must pass. */
  readonly seeds: number
}

/** One cell of the table of guarantees: the result of testing one guarantee on one kind of keyspace. */
export interface Cell extends Finding {
  readonly kind: string
  readonly level: LevelName
  readonly isPromised: boolean
  /**
   * Whether the result matches what this kind of keyspace promises. False if a promised guarantee was violated, if the
   * cluster failed, or if a guarantee that is expected to break (`KeyspaceKind.breaks`) was never violated.
   */
  readonly isExpected: boolean
  /** The last seed that was run. */
  readonly seed: number
  readonly runs: number
}

/**
 * The test also tries to violate guarantees that a keyspace does not promise. It makes up to `NEXT_STRONGER_RUNS`
 * attempts for a guarantee just above the promised level, and up to `UNPROMISED_RUNS` for any other.
 */
const NEXT_STRONGER_RUNS = 100
export const UNPROMISED_RUNS = 3
const UNDECIDED_RUNS_MAX = 10

/**
 * Tests one guarantee on one kind of keyspace, by simulating seeds until one violates it or enough have passed. Each
 * guarantee uses different seeds, so that a kind of keyspace is tested under many fault patterns.
 */
export async function decideCell(
  { kind, level, seeds }: CellRequest,
  play: (trial: Trial) => Promise<Finding> = runTrial,
): Promise<Cell> {
  const isPromised = kind.holds.includes(level)
  const isNextStronger = kind.breaks.includes(level)
  const needed = isPromised ? seeds : isNextStronger ? NEXT_STRONGER_RUNS : UNPROMISED_RUNS
  const expected: Record<Finding['outcome'], boolean> = {
    kept: !isNextStronger,
    broken: !isPromised,
    refused: !isPromised,
    failed: false,
    undecided: false,
  }
  let [kept, undecidedInARow] = [0, 0]
  for (let runs = 1, seed = levelNames.indexOf(level) + 1; ; runs++, seed += levelNames.length) {
    const finding = await play({ kind, level, seed })
    const { outcome } = finding
    if (outcome === 'undecided' && ++undecidedInARow < UNDECIDED_RUNS_MAX) continue
    undecidedInARow = 0
    if (outcome === 'kept' && ++kept < needed) continue
    return { kind: kind.name, level, ...finding, isPromised, isExpected: expected[outcome], seed, runs }
  }
}
