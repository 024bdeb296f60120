import { unreachable } from '../../../../foundation/assert.ts'

/**
 * A read that is invalid at every level (the read consistency of Møldrup and Pavlogiannis 2025, section 2.2),
 * or that cannot be judged.
 *
 * - `garbage-read`: no transaction wrote the value (a thin-air read).
 * - `G1a`: an aborted transaction wrote it.
 * - `G1b`: it is an intermediate value, which its writer overwrote before committing.
 * - `future-read`: the reading transaction writes it later.
 * - `internal`: the transaction had written another value to the key.
 * - `ambiguous-read`: several transactions wrote the value to the key, so its writer is unknown.
 */
export type ReadProblemName = 'garbage-read' | 'G1a' | 'G1b' | 'future-read' | 'internal' | 'ambiguous-read'

export interface ReadProblem {
  readonly name: ReadProblemName
  readonly reader: number
  readonly key: string
  readonly value: string
  /**
   * The ids of the transactions that wrote the value. For an aborted read (`G1a`), this holds the index of the aborted
   * transaction's call event instead.
   */
  readonly writers: readonly number[]
  /** For an `internal` anomaly, the value that the reader itself had written and should have read back. */
  readonly own?: string
}

/** Explains the problem in a sentence. `name` formats a transaction. */
export function explainReadProblem(problem: ReadProblem, name: (transaction: number) => string): string {
  const { key, value } = problem
  const reader = name(problem.reader)
  switch (problem.name) {
    case 'garbage-read':
      return `${reader} read ${key} = ${value}, which no transaction wrote.`
    case 'G1a':
      return `${reader} read ${key} = ${value}, which only the aborted transaction T${problem.writers[0]} wrote.`
    case 'G1b':
      return `${reader} read ${key} = ${value}, which ${name(problem.writers[0]!)} wrote and then overwrote before it ended.`
    case 'future-read':
      return `${reader} read ${key} = ${value} before it wrote that itself.`
    case 'internal':
      return `${reader} wrote ${key} = ${problem.own}, and then read ${key} = ${value} in the same transaction.`
    case 'ambiguous-read':
      return `${reader} read ${key} = ${value}, which ${problem.writers.map(name).join(' and ')} both wrote: it is ambiguous which of them it saw.`
    default:
      return unreachable(problem.name)
  }
}
