import type { HistoryValue } from '../../verify/history/event.ts'
import type { RecordedHistory } from '../../verify/history/recorded-history.ts'
import type { ConsistencyModel } from '../../verify/transactions/consistency/consistency-model.ts'
import type { Budget } from '../../verify/verdict/budget.ts'
import type { CheckResult } from '../../verify/verdict/verdict.ts'
import type { Generator, Request } from '../../workloads/generator/generator.ts'
import type { Answer, WorkloadClient } from '../../workloads/workload.ts'
import { type Rpc, RpcError } from '../client/rpc.ts'
import type { Topology } from '../network/topology.ts'

/**
 * A workload for programs that speak the protocol, with the check of their responses.
 *
 * ```ts
 * const plan = echo.plan({ nodes: ['n1', 'n2'], workers: 2, … })
 * ```
 */
export interface MaelstromWorkload {
  readonly name: string
  /** A one-line description of the requests, and of the property that must hold. */
  readonly description: string
  /** Whether every node is read at the end. */
  readonly readsEachNode?: boolean
  /** Creates the plan of one run. */
  plan(options: PlanOptions): MaelstromPlan
}

export interface PlanOptions {
  readonly nodes: readonly string[]
  readonly workers: number
  readonly topology: Topology
  /** The models that transactions must all satisfy. */
  readonly consistencyModels: readonly ConsistencyModel[]
  /** Keys in use at a time. */
  readonly keyCount?: number | undefined
  readonly transactionLengthMax?: number | undefined
  readonly writesPerKeyMax?: number | undefined
  /** Whether log clients occasionally crash and are replaced by clients that resume from their offsets. */
  readonly crashClients: boolean
}

export interface MaelstromPlan {
  /** An endless generator of requests. */
  readonly load: Generator
  /** Runs after all faults are repaired. */
  readonly finalReads?: Generator
  /** Sends a node its setup messages after every `init`. */
  greet?(call: NodeCall): Promise<unknown>
  /** The client of one worker, which talks to one node. */
  open(call: NodeCall, node: string, worker: number): WorkloadClient
  check(history: RecordedHistory, options: PlanCheckOptions): CheckResult
  /** After the final reads: names the nodes that did not respond. */
  unfinished?(): string | undefined
  /** The minimum number of acknowledged calls per function for a conclusive result. */
  readonly atLeast: Readonly<Record<string, number>>
}

export interface PlanCheckOptions {
  readonly budget?: Budget | undefined
  /** Index of the first event of the final reads; undefined when there were none. */
  readonly finalFrom?: number | undefined
}

/** Asks the node that a client talks to. */
export type NodeCall = <Reply>(rpc: Rpc<Reply>, body: Readonly<Record<string, unknown>>) => Promise<Reply>

/** The read-only functions, whose errors always count as definite failures. */
export type ReadFunctions = readonly string[]

/** A stateless client. A protocol error ends a call with the outcome that the protocol defines. */
export function client(
  reads: ReadFunctions,
  invoke: (request: Request) => Promise<HistoryValue>,
): WorkloadClient {
  return { invoke: (request) => withErrors(reads, request, async () => ok(await invoke(request))) }
}

export async function withErrors(
  reads: ReadFunctions,
  { f }: Request,
  invoke: () => Promise<Answer>,
): Promise<Answer> {
  try {
    return await invoke()
  } catch (error) {
    if (!(error instanceof RpcError)) throw error
    const isOver = error.isDefinite || reads.includes(f)
    return { type: isOver ? 'fail' : 'info', error: [error.code, error.message] }
  }
}

export const ok = (value: HistoryValue): Answer => ({ type: 'ok', value })
