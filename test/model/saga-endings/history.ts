import type { Process, World } from '../harness/world.ts'
import type { Program } from './generator.ts'

/** A key until it is erased. The key is then used again, by a new account. */
export interface Account {
  readonly key: string
  hasSchedule?: boolean
  /** The line of the trace at which `erase` resolved. */
  erasedAt?: number
  /** The rows that still named the key at that moment. */
  leftRows?: readonly string[]
}

/** A top-level run with all that it starts. */
export interface Tree {
  readonly id: string
  readonly account: Account
  readonly program: Program
  stoppedAtMs?: number
}

/** The work for which a handler is called. Inputs and job data contain it as JSON. */
export interface Origin {
  readonly name: string
  readonly key: string
  /** Indexes into the history. */
  readonly account: number
  readonly tree?: number | undefined
}

/** One call of a step, a compensation or a job. */
export interface Effect extends Origin {
  readonly process: Process
  readonly line: number
  readonly startMs: number
  /** The line at which it returned or threw, or its process exited. */
  endLine: number
  /** When it returned, unless it had been aborted. */
  finishedMs?: number
}

export interface History {
  readonly world: World
  readonly accounts: Account[]
  readonly trees: Tree[]
  readonly effects: Effect[]
  readonly exitsMs: Map<Process, number>
  /** The jobs that were added directly, and are to succeed. */
  readonly jobs: Origin[]
  /** Each compensation, and whether a lost race explains it. */
  readonly compensations: { readonly origin: Origin; readonly isAbandoned: boolean }[]
}
