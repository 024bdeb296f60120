export interface Random {
  /** Uniform in [0, 1). */
  next(): number
  /** Uniform integer in [min, max], both included. */
  integer(min: number, max: number): number
  /** A random ID that is unique in practice: 52 bits, never 0. */
  id(): number
}
