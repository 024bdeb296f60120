import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import type { Runtime } from '../../runtime/runtime.ts'
import type { HistoryValue } from '../verify/history/event.ts'
import type { RecordedHistory } from '../verify/history/recorded-history.ts'
import type { Budget } from '../verify/verdict/budget.ts'
import type { CheckResult } from '../verify/verdict/verdict.ts'
import type { Generator, Request } from './generator/generator.ts'

/**
 * A load, the clients that run it on a store, and the check of the resulting history.
 *
 * ```ts
 * const plan = workloads.bank.plan({ workers: 10, rate: 100 })
 * ```
 *
 * A workload depends only on the key-value port, so the same one runs in the simulator, on real processes and on other
 * engines. It stores its rows under `prefix`, so that two runs on one store do not interfere.
 */
export interface Workload {
  readonly name: string
  /** One line that says what the workload does and what it checks. */
  readonly description: string
  /**
   * True if the workload splits and moves partitions. The simulator then also drains nodes and rebalances during the
   * run.
   */
  readonly splits?: true
  /**
   * True if the workload lets a write be acknowledged while only one disk holds it. The simulator then never erases a
   * node's data.
   */
  readonly trustsDisks?: true
  /**
   * Set if the check relies on wall clocks that differ by at most this much. The simulator then keeps the clocks of most
   * runs within that bound, and sets `hasSkewedClocks` in the others.
   */
  readonly clockSkewMs?: number
  /** Creates the plan of one run. */
  plan(options: WorkloadOptions): WorkloadPlan
}

export interface WorkloadOptions {
  /** The number of workers. Each makes one call at a time. */
  readonly workers: number
  /** The key prefix of the workload's rows. It ends with `/`. */
  readonly prefix: string
  /** True if the nodes' wall clocks may differ by more than the workload's `clockSkewMs`. */
  readonly hasSkewedClocks?: boolean
}

export interface WorkloadPlan {
  /** An infinite generator. The run limits its rate, duration and number of calls. */
  readonly load: Generator
  /**
   * Reads the final state, after the faults are healed. A read that waits for background work throws `UnfinishedWork`,
   * which extends the time limit for as long as that work makes progress.
   */
  readonly finalReads?: Generator
  /** Runs before the load, and is retried until it succeeds. It creates initial rows, such as accounts. */
  prepare?(store: KeyValueStore, runtime: Runtime): Promise<void>
  /**
   * Opens the client of one worker. After an unknown outcome, the worker continues with a new client and a new process
   * number.
   */
  open(worker: WorkerContext): WorkloadClient
  check(history: RecordedHistory, budget?: Budget): CheckResult
  /** The minimum number of successful calls for each operation type. A run with fewer has the verdict `unknown`. */
  readonly atLeast: Readonly<Record<string, number>>
}

export interface WorkerContext {
  readonly store: KeyValueStore
  readonly runtime: Runtime
  readonly worker: number
  /** The client process's id, which is unique in the run. */
  readonly process: number
}

export interface WorkloadClient {
  /**
   * Performs one request. If it throws a `DureError`, the call is recorded with that error's outcome. Any other error
   * makes the outcome unknown.
   */
  invoke(request: Request, options: InvokeOptions): Promise<Answer>
  /** Releases what outlives single calls, such as watches and leases. */
  close?(): Promise<void>
}

export interface InvokeOptions {
  /** Time limit of the request. */
  readonly timeoutMs: number
}

export type Answer =
  | { readonly type: 'ok'; readonly value: HistoryValue }
  /** The call certainly had no effect, for example because a comparison failed. */
  | { readonly type: 'fail'; readonly value?: HistoryValue; readonly error?: HistoryValue }
  /** The call may have taken effect, or may still do so. */
  | { readonly type: 'info'; readonly value?: HistoryValue; readonly error?: HistoryValue }

/** The timeout of one attempt to prepare a run. */
export const PREPARE_TIMEOUT_MS = 5_000
