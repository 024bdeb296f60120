/** What one decision saw and did. */
export interface Decided {
  /** Twice the number of the decision. A decision with two events also uses the next odd number. */
  readonly event: number
  /** The state that the program computed from all earlier events. */
  readonly saw: number
  readonly program: Program
}

/** Two releases of a program that run side by side with different folds. Neither may use a snapshot of the other. */
export const programs = [1, 2] as const
export type Program = (typeof programs)[number]

const FACTORS = { 1: 31, 2: 37 } as const
const MODULUS = 1_000_003

/** The result depends on the order of the events. */
export const fold = (program: Program, digest: number, event: number): number =>
  (digest * FACTORS[program] + event + 1) % MODULUS

/** The decisions of a `together` call, each on a different stream. */
export const decidedTogether = (first: number): number[] => [first, first + 2, first + 4]
