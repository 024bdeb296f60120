import type { ClusterUnderTest, FaultKind } from '../../proof/chaos/nemesis/cluster-under-test.ts'
import type { RecordedHistory } from '../../proof/verify/history/recorded-history.ts'
import type { CheckResult, Verdict } from '../../proof/verify/verdict/verdict.ts'
import type { Generator } from '../../proof/workloads/generator/generator.ts'
import type { LoadWorker } from '../../proof/workloads/run/load.ts'
import type { WorkloadClient } from '../../proof/workloads/workload.ts'

export interface ServiceTest {
  /** Of the run: its directory is `store/<name>/<time>`. */
  readonly name: string
  /** What clients call; the run limits its rate and its time. */
  readonly load: Generator
  /** After all is mended: what is there in the end. */
  readonly finalReads?: Generator
  /** Before the load, once, until it no longer throws. */
  readonly prepare?: () => Promise<void>
  /**
   * The client of one worker. Its `invoke` answers `ok` for what was done and `fail` for what certainly was not; what it
   * throws is unknown: it may have happened, or may happen yet.
   */
  readonly open: (worker: LoadWorker) => WorkloadClient
  /** The claim: any check of `dure/verify`, or your own. */
  readonly check: (history: RecordedHistory) => CheckResult
  /** Acknowledged calls by function; a run with fewer has shown nothing, and is `unknown`. */
  readonly atLeast?: Readonly<Record<string, number>>
  /** Each makes one call at a time; 10 unless said. */
  readonly workers?: number
  /** Calls of all workers together; 100 unless said. */
  readonly ratePerSecond?: number
  /** Of the load; 10,000 unless said. */
  readonly timeLimitMs?: number
  /** Of one call; 5,000 unless said. */
  readonly timeoutMs?: number
  /** Of the load and the faults; drawn unless said. */
  readonly seed?: number
  /** None unless said. */
  readonly faults?: ServiceFaults
  /** Where runs are recorded; `store` unless said. */
  readonly store?: string
  /** Ends the load; what was done is undone, and what was seen is judged. */
  readonly signal?: AbortSignal
}

export interface ServiceFaults {
  readonly cluster: ClusterUnderTest
  /** All that the cluster is able to, unless said. */
  readonly kinds?: readonly FaultKind[]
  /** How long a fault lasts, and how long it stays away, about; 2,000 unless said. */
  readonly intervalMs?: number
}

export interface ServiceRun {
  readonly verdict: Verdict
  /** Why, in a sentence or some. */
  readonly summary: string
  /** What `dure test` would print. */
  readonly text: string
  readonly directory: string
  readonly history: RecordedHistory
  readonly result: CheckResult
}
