import type { Mutant } from '../support/read-mutants.ts'

export interface MutantResult {
  readonly number: string
  readonly name: string
  /** For each master seed, the number of seeds until the bug was detected, or null if it was not. */
  readonly seeds: readonly (number | null)[]
  /** Null when most master seeds did not find it. */
  readonly medianSeeds: number | null
  /** The total over all seeds, up to the one that detected the bug. */
  readonly medianVirtualMs: number
  readonly broken: readonly string[]
  /** The control run, with the responsible faults disabled. */
  readonly control:
    | {
        readonly seeds: number
        readonly found: { readonly seed: number; readonly broken: string } | null
      }
    | undefined
}

/** One line for a terminal. */
export function describeResult(result: MutantResult, { faults }: Mutant): string {
  const { number, name, seeds, medianSeeds, medianVirtualMs, broken, control } = result
  const each = seeds.map((count) => count ?? '-').join(' ')
  const found = `${isFound(result) ? 'found' : 'NOT ALWAYS FOUND'}, median ${medianSeeds ?? '-'} seeds (${each}), ${Math.round(medianVirtualMs / 1_000)} virtual s`
  const off =
    control === undefined
      ? 'no control run'
      : `without ${faults.join(' ')}: ${control.found === null ? 'not found' : `FOUND ALL THE SAME (${control.found.seed}: ${control.found.broken})`} in ${control.seeds} seeds`
  return `${`${number} ${name}`.padEnd(38)} ${found}; broke: ${broken.join(' | ')}; ${off}`
}

/** Whether the bug was detected from every master seed. */
export const isFound = ({ seeds }: MutantResult): boolean => seeds.every((count) => count !== null)
