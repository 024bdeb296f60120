import { sleep } from '../../../blocks/core/block-context.ts'
import { DureError } from '../../../foundation/errors.ts'
import type { Random } from '../../../runtime/random.ts'
import type { Runtime } from '../../../runtime/runtime.ts'
import type { ClusterUnderTest, FaultKind } from '../../chaos/nemesis/cluster-under-test.ts'
import { type FaultNote, Nemesis } from '../../chaos/nemesis/nemesis.ts'
import type { HistoryEvent } from '../../verify/history/event.ts'
import type { RecordedHistory } from '../../verify/history/recorded-history.ts'
import type { Budget } from '../../verify/verdict/budget.ts'
import type { CheckResult, Verdict } from '../../verify/verdict/verdict.ts'
import { limit, stagger, timeLimit } from '../generator/combinators.ts'
import type { Generator } from '../generator/generator.ts'
import { PREPARE_TIMEOUT_MS, type WorkloadClient, type WorkloadPlan } from '../workload.ts'
import { Backlog } from './backlog.ts'
import { EventLog } from './event-log.ts'
import { Load, type LoadWorker } from './load.ts'

/** A plan whose clients are already bound to their target, which may be a store or any other system. */
export interface RunPlan extends Pick<WorkloadPlan, 'load' | 'finalReads' | 'atLeast'> {
  /** Runs before the load, and is retried until it succeeds. */
  prepare?(): Promise<void>
  open(worker: LoadWorker): WorkloadClient
  /**
   * Checks the history. `finalFrom` is the index of the first event of the final reads, or undefined if there were
   * none.
   */
  check(history: RecordedHistory, budget?: Budget, finalFrom?: number): CheckResult | Promise<CheckResult>
  /** Called after the final reads. Returns the reason if they do not establish the final state. */
  unfinished?(): string | undefined
  /** The delay between healing the faults and the final reads, for eventually consistent systems. */
  readonly settleMs?: number
}

export interface RunOptions {
  readonly workers: number
  /** The total calls per second of all workers. */
  readonly ratePerSecond: number
  /** The duration of the load, excluding the preparation and the final reads. */
  readonly timeLimitMs: number
  /** The maximum number of calls. Reaching it ends the load before its time limit. */
  readonly callsMax?: number
  /** The timeout of one call. */
  readonly timeoutMs: number
  /** The faults to inject during the load. By default there are none. */
  readonly faults?: {
    readonly kinds: readonly FaultKind[]
    readonly everyMs: number
    readonly forMs: number
    readonly random: Random
  }
  readonly budget?: Budget
}

export interface TestHooks {
  readonly onEvent?: (event: HistoryEvent) => void
  readonly onPhase?: (phase: TestPhase) => void
  /** Stops the load immediately. The faults are healed, and the history so far is checked. */
  readonly signal?: AbortSignal
}

export type TestPhase = 'prepare' | 'load' | 'heal' | 'final reads' | 'check' | 'done'

export interface TestRun {
  readonly verdict: Verdict
  /** The reason for the verdict, in a few sentences. */
  readonly summary: string
  readonly history: RecordedHistory
  /**
   * The checker's result. Even if it is `valid`, the run's verdict can be `unknown`, for example if too few calls
   * succeeded.
   */
  readonly result: CheckResult
  /** The number of successful calls for each operation type, such as `read`. */
  readonly acknowledged: ReadonlyMap<string, number>
  /** The number of injected faults, by kind. */
  readonly faults: ReadonlyMap<FaultKind, number>
  /** Index of the first event of the final reads; undefined when there were none. */
  readonly finalFrom: number | undefined
  /** The reason why the final state is unknown, as a sentence; undefined if it is known. */
  readonly unfinished: string | undefined
}

/** The time limit for the preparation, and for final reads that see no progress. */
const SETTLE_MS_MAX = 60_000
const RETRY_MS = 200

/**
 * Runs a plan: prepares it, runs the load while faults are injected, heals the faults, performs the final reads, and
 * checks the history.
 *
 * ```ts
 * const { verdict, summary } = await runPlan(runtime, cluster, plan, { workers: 10, ratePerSecond: 50, … })
 * ```
 *
 * A valid history yields `unknown` if it has fewer acknowledged calls than the plan requires, or if a requested kind of
 * fault was never injected.
 */
export async function runPlan(
  runtime: Runtime,
  cluster: ClusterUnderTest,
  plan: RunPlan,
  options: RunOptions,
  { onEvent, onPhase, signal }: TestHooks = {},
): Promise<TestRun> {
  const { workers, timeoutMs, faults: faultPlan } = options
  const beganMs = runtime.clock.monotonicMs()
  const log = new EventLog(() => runtime.clock.monotonicMs() - beganMs, onEvent)
  const faults = new Map<FaultKind, number>()
  const load = new Load(runtime, log, { workers, timeoutMs, open: (worker) => plan.open(worker) })
  const stop = (): void => load.stop()

  onPhase?.('prepare')
  await untilDone(runtime, async () => plan.prepare?.())
  const nemesis =
    faultPlan === undefined
      ? undefined
      : new Nemesis(runtime, cluster, { ...faultPlan, onFault: (note) => noteFault(log, faults, note) })
  onPhase?.('load')
  signal?.addEventListener('abort', stop, { once: true })
  const isOver = nemesis?.run()
  // Prevent an unhandled rejection if the fault injector fails during the load. The `await` below rethrows the error.
  isOver?.catch(() => {})
  try {
    if (signal?.aborted !== true) await load.run(limited(options, plan.load))
  } finally {
    onPhase?.('heal')
    nemesis?.stop()
    await isOver
  }
  onPhase?.('final reads')
  let finalFrom: number | undefined
  const backlog = new Backlog(SETTLE_MS_MAX)
  // An interrupted run of an eventually consistent system has no time to converge, so it skips the final reads.
  const isCutShort = plan.settleMs !== undefined && signal?.aborted === true
  if (plan.finalReads !== undefined && !isCutShort) {
    if (plan.settleMs !== undefined) await sleep(runtime, plan.settleMs)
    finalFrom = log.size
    await load.runFinalReads(plan.finalReads, backlog)
  }
  signal?.removeEventListener('abort', stop)
  await load.close()
  onPhase?.('check')
  const result = await plan.check(log.history, options.budget, finalFrom)
  const acknowledged = log.acknowledged
  const unfinished = plan.unfinished?.() ?? unansweredIn(log.history, finalFrom, plan.atLeast, backlog)
  const shown = conclude(result, {
    atLeast: plan.atLeast,
    acknowledged,
    kinds: faultPlan?.kinds ?? [],
    faults,
    unfinished,
  })
  onPhase?.('done')
  return { ...shown, history: log.history, result, acknowledged, faults, finalFrom, unfinished }
}

/**
 * Detects that the store did not answer the final reads after the faults were healed. Such a run does not pass, even if
 * its history has no anomaly.
 */
export function unansweredIn(
  { events }: RecordedHistory,
  finalFrom: number | undefined,
  atLeast: RunPlan['atLeast'],
  backlog: Backlog,
): string | undefined {
  if (finalFrom === undefined) return undefined
  const made = new Set<string>()
  const answered = new Set<string>()
  for (const { process, type, f } of events.slice(finalFrom)) {
    if (typeof process === 'string') continue
    if (type === 'invoke') made.add(f)
    if (type === 'ok') answered.add(f)
  }
  const isAnswered = answered.size > 0 && [...made].every((f) => answered.has(f) || !(f in atLeast))
  if (made.size === 0 || isAnswered) return undefined
  const unanswered = 'The final state is not known: no final read succeeded after the faults were healed.'
  return backlog.summary === undefined ? unanswered : `${unanswered} ${backlog.summary}`
}

/** The calls and faults that a run achieved, and the minimum that it needs in order to pass. */
export interface RunAmounts {
  readonly atLeast: Readonly<Record<string, number>>
  readonly acknowledged: ReadonlyMap<string, number>
  readonly kinds: readonly FaultKind[]
  readonly faults: ReadonlyMap<FaultKind, number>
  /** Why the final reads could not establish the store's final state; undefined if they did. */
  readonly unfinished: string | undefined
}

/**
 * The verdict of a run. A history without anomalies is `unknown` if the run did too little, or if its final state is
 * unknown.
 */
export function conclude(result: CheckResult, amounts: RunAmounts): Pick<TestRun, 'verdict' | 'summary'> {
  const { unfinished } = amounts
  if (unfinished !== undefined) {
    const isWrong = result.verdict === 'invalid'
    return {
      verdict: isWrong ? 'invalid' : 'unknown',
      summary: isWrong ? `${result.summary} ${unfinished}` : unfinished,
    }
  }
  const missing = result.verdict === 'valid' ? shortOf(amounts) : undefined
  if (missing !== undefined) return { verdict: 'unknown', summary: missing }
  return { verdict: result.verdict, summary: result.summary }
}

function limited(
  { ratePerSecond, timeLimitMs, callsMax = Number.POSITIVE_INFINITY }: RunOptions,
  load: Generator,
) {
  return timeLimit(timeLimitMs, limit(callsMax, stagger(1_000 / ratePerSecond, load)))
}

function noteFault(log: EventLog, faults: Map<FaultKind, number>, note: FaultNote): void {
  const { kind, phase, described, error } = note
  if (phase === 'begin' && error === undefined) faults.set(kind, (faults.get(kind) ?? 0) + 1)
  log.add({
    process: 'nemesis',
    type: 'info',
    f: `${phase}-${kind}`,
    value: described,
    ...(error === undefined ? {} : { error }),
  })
}

/** Describes what the run lacks for a pass, as a sentence. */
function shortOf({ atLeast, acknowledged, kinds, faults }: RunAmounts): string | undefined {
  const few = Object.entries(atLeast).flatMap(([f, count]) => {
    const found = acknowledged.get(f) ?? 0
    return found < count ? [`${found} of ${f}, and ${count} are needed`] : []
  })
  const absent = kinds.filter((kind) => !faults.has(kind))
  if (few.length > 0) return `Too few calls were acknowledged for a verdict: ${few.join('; ')}.`
  if (absent.length > 0)
    return `No fault of this kind was injected: ${absent.join(', ')}. Run the test for longer.`
  return undefined
}

async function untilDone(runtime: Runtime, attempt: () => Promise<void>): Promise<void> {
  const deadlineMs = runtime.clock.monotonicMs() + SETTLE_MS_MAX
  for (;;) {
    try {
      return await attempt()
    } catch (error) {
      if (!(error instanceof DureError) || runtime.clock.monotonicMs() + PREPARE_TIMEOUT_MS > deadlineMs)
        throw error
    }
    await sleep(runtime, RETRY_MS)
  }
}
