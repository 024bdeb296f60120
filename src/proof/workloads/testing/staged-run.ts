import { ReferenceModel } from '../../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../../ports/key-value/reference/reference-store.ts'
import type { Runtime } from '../../../runtime/runtime.ts'
import { Simulation } from '../../../runtime/simulated/simulation.ts'
import type { RecordedHistory } from '../../verify/history/recorded-history.ts'
import type { CheckResult } from '../../verify/verdict/verdict.ts'
import { stagger, timeLimit } from '../generator/combinators.ts'
import { Backlog } from '../run/backlog.ts'
import { EventLog } from '../run/event-log.ts'
import { Load } from '../run/load.ts'
import type { Workload } from '../workload.ts'
import { type Defect, DefectiveStore } from './defective-store.ts'
import { DistantStore, type SharedLeases } from './distant-store.ts'

export interface StagedRun {
  readonly history: RecordedHistory
  readonly result: CheckResult
  readonly acknowledged: ReadonlyMap<string, number>
}

export interface StagedOptions {
  readonly seed: number
  readonly durationMs?: number
  readonly meanMs?: number
  readonly defect?: Defect | undefined
}

const WORKERS = 6
const TIMEOUT_MS = 400
/** The mean interval between calls, across all workers. */
const MEAN_MS = 4
/** Limits final reads that see no progress, because they may never succeed on a defective store. */
const IDLE_MS_MAX = 120_000
const END_MS_MAX = IDLE_MS_MAX + 30_000

/**
 * Runs a workload on the reference model behind a simulated network, with one defect or none. Five seconds of virtual
 * time take a fraction of a second.
 */
export async function stagedRun(
  workload: Workload,
  { seed, durationMs = 5_000, meanMs = MEAN_MS, defect }: StagedOptions,
): Promise<StagedRun> {
  const world = new Simulation({ seed })
  const backlog = new Backlog(IDLE_MS_MAX)
  let outcome: StagedRun | { readonly error: unknown } | undefined
  world.spawn('load').startNow((runtime) => {
    run(workload, runtime, backlog, { durationMs, meanMs, defect }).then(
      (run) => (outcome = run),
      (error: unknown) => (outcome = { error }),
    )
  })
  let progress: number
  do {
    progress = backlog.progress
    await world.runAwaiting(() => outcome !== undefined, { withinMs: durationMs + END_MS_MAX })
  } while (outcome === undefined && backlog.progress > progress)
  if (outcome === undefined) throw new Error(`${workload.name} did not come to an end: seed ${seed}`)
  if ('error' in outcome) throw outcome.error
  return outcome
}

async function run(
  workload: Workload,
  runtime: Runtime,
  backlog: Backlog,
  { durationMs, meanMs, defect }: Pick<StagedOptions, 'defect'> & { durationMs: number; meanMs: number },
): Promise<StagedRun> {
  const model = new ReferenceModel({
    nowMs: () => runtime.clock.monotonicMs(),
    timer: (delayMs, fire) => runtime.timer(delayMs, fire),
  })
  const leases: SharedLeases = new Map()
  const store = () => {
    const perfect = new ReferenceStore(model)
    return new DistantStore(
      defect === undefined ? perfect : new DefectiveStore(perfect, runtime, defect),
      runtime,
      leases,
    )
  }
  const stores = Array.from({ length: WORKERS }, store)
  const plan = workload.plan({ workers: WORKERS, prefix: 'test/' })
  await plan.prepare?.(new ReferenceStore(model), runtime)
  const log = new EventLog(() => runtime.clock.monotonicMs())
  const load = new Load(runtime, log, {
    workers: WORKERS,
    timeoutMs: TIMEOUT_MS,
    open: ({ worker, process }) => plan.open({ store: stores[worker]!, runtime, worker, process }),
  })
  await load.run(timeLimit(durationMs, stagger(meanMs, plan.load)))
  if (plan.finalReads !== undefined) await load.runFinalReads(plan.finalReads, backlog)
  await load.close()
  // Check with a fresh plan, so that the check can use only the recorded history, and no state left over from the run.
  const judge = workload.plan({ workers: 1, prefix: '' })
  return { history: log.history, result: judge.check(log.history), acknowledged: log.acknowledged }
}
