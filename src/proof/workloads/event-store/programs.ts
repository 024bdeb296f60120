/**
 * The data of an event in this workload: which decision (a command that appends events) wrote it, and the state that it
 * saw.
 */
export interface Decided {
  /**
   * The event's id: twice the decision's number. If a decision appends two events, the second has the next odd number.
   */
  readonly event: number
  /** The state that the program computed from all earlier events. */
  readonly saw: number
  readonly program: Program
}

/**
 * Two releases of a program that run side by side and compute a stream's state differently. Neither may load a snapshot
 * that the other wrote.
 */
export const programs = [1, 2] as const
export type Program = (typeof programs)[number]

const FACTORS = { 1: 31, 2: 37 } as const
const MODULUS = 1_000_003

/**
 * Computes a stream's next state from one event. It is a rolling hash, so the state depends on the order of the events.
 */
export const fold = (program: Program, digest: number, event: number): number =>
  (digest * FACTORS[program] + event + 1) % MODULUS

/**
 * Returns the numbers of the three decisions that a `together` call makes simultaneously, each on a different stream.
 */
export const decidedTogether = (first: number): number[] => [first, first + 2, first + 4]
