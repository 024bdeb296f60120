import type { KeyspaceKind } from './kinds.ts'
import { type LevelName, levelNames } from './levels.ts'
import { type Finding, runTrial, type Trial } from './run-trial.ts'

export interface CellRequest {
  readonly kind: KeyspaceKind
  readonly level: LevelName
  /** How many runs a promise must pass. */
  readonly seeds: number
}

/** What one workload showed on one kind of keyspace. */
export interface Cell extends Finding {
  readonly kind: string
  readonly level: LevelName
  readonly isPromised: boolean
  /** False for a promise that was not kept, a next stronger one that was, and a cluster that failed. */
  readonly isExpected: boolean
  /** The last seed that was played. */
  readonly seed: number
  readonly runs: number
}

/** Runs that look for a counterexample: to a next stronger promise, and to any other that the kind does not make. */
const NEXT_STRONGER_RUNS = 100
export const UNPROMISED_RUNS = 3
const UNDECIDED_RUNS_MAX = 10

/** Plays seeds until one breaks the promise or enough have kept it. Each workload has its own seeds, so a kind meets many patterns of faults. */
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
