import { APPLIED, defineGuarantees, type Findings } from '../../support/guarantee.ts'
import { isUndisputed } from '../harness/finished-work.ts'
import type { Process, World } from '../harness/world.ts'
import { KINDS, type Kind, type Plan, type Setup } from './generator.ts'

/** One call of a handler. `start` and `end` are lines of the trace. */
export interface Run {
  readonly process: Process
  readonly start: number
  readonly startMs: number
  end?: number
  endMs: number
  /** The line at which its process lost the lease under which it had started. */
  leaseLost?: number
  /** Set if the handler has seen its signal abort. */
  abort?: { readonly line: number; readonly isClosing: boolean }
  /** It has done all its work. A crash may still keep it from learning that its confirmation has committed. */
  hasWorked?: true
  /** It has also returned. */
  hasFinished?: true
}

export interface Task {
  readonly name: string
  readonly kind: Kind
  readonly plan: Plan
  readonly runs: Run[]
  /** Set once Dure reports it as done. `by` is the index of the run whose result is stored, if there is a result. */
  done?: { readonly by: number | undefined }
}

/** How long the store was unreachable for one worker, from this line of the trace. */
export interface Disconnection {
  readonly line: number
  readonly process: Process
  readonly durationMs: number
  /** The age of its latest keep-alive at the beginning. */
  readonly keepAliveAgeMs: number
}

interface History {
  readonly world: World
  readonly setup: Setup
  readonly tasks: readonly Task[]
  readonly disconnections: readonly Disconnection[]
  /** When a further worker started, if one did. */
  readonly joinedMs: number | undefined
}

const CAN_CONTINUE: readonly Kind[] = ['job', 'batch', 'step', 'compensation']

/** A process notices an outage once its keep-alive is 5.5 seconds old, which it checks every second. */
const NOTICED_AFTER_MS = 6_500

/** The outages and pauses that began while the handler ran. */
const outagesOf = ({ outages }: World, { start, end = Infinity }: Run) =>
  outages.filter(({ line }) => start < line && line < end)

/**
 * Whether the handler has lost its lease, and still ran when the outage that caused this was over. That outage may have ended
 * before the handler started, because a lease outlasts its last keep-alive.
 */
function outlastsLeaseAndOutage({ outages }: World, { leaseLost, endMs }: Run): boolean {
  const cause = outages.findLast(({ line }) => line < (leaseLost ?? 0))
  return cause !== undefined && cause.toMs < endMs
}

/** Whether the next run's worker was back too soon to notice an outage that went on for the worker of this run. */
function wasCutOffAlone({ disconnections }: History, run: Run, next: Run): boolean {
  const [own, other] = [run, next].map(({ process }) =>
    disconnections.findLast((each) => each.process === process && each.line < next.start),
  )
  if (own === undefined || own.line !== other?.line) return false
  return other.durationMs < own.durationMs && other.keepAliveAgeMs + other.durationMs < NOTICED_AFTER_MS
}

function* doneHasFinished({ name, plan, runs, done }: Task): Findings {
  if (done === undefined) return
  if (plan.onAbort !== 'throws' && runs.some(({ abort, end }) => abort && !abort.isClosing && end))
    yield APPLIED
  const candidates = done.by === undefined ? runs : [runs[done.by]!]
  if (!candidates.some(({ hasWorked }) => hasWorked)) yield `${name} is done, but its handler stopped early`
}

function* outageAbortsNothing({ name, plan, runs }: Task, { world, setup }: History): Findings {
  if (setup.ifDisconnected !== 'continue' || plan.onAbort === 'ignores it') return
  for (const run of runs) {
    const { abort, end } = run
    const line = abort?.line ?? end
    if (line === undefined || abort?.isClosing || !isUndisputed(world, run, line)) continue
    if (outagesOf(world, run).some(({ toMs }) => toMs <= run.endMs)) yield APPLIED
    if (abort !== undefined) yield `${name} was aborted, although no other worker could take it`
  }
}

function* finishedIsKept({ name, kind, runs }: Task, history: History): Findings {
  const { world, setup, joinedMs = -Infinity } = history
  const continues = setup.ifDisconnected === 'continue' && CAN_CONTINUE.includes(kind)
  // Another job of the batch may have read its signal.
  if (kind === 'batch' && !continues) return
  for (const [at, run] of runs.entries()) {
    const next = runs[at + 1]
    if (!run.hasFinished || !isUndisputed(world, run, next?.start ?? run.end!)) continue
    const outages = outagesOf(world, run)
    // Other workers may take work that still runs, without a lease, after the outage.
    if (!continues && world.workers.length > 1 && outlastsLeaseAndOutage(world, run)) continue
    // A worker that has seen no outage cannot tell its end from a crash.
    if (!continues && run.startMs <= joinedMs && joinedMs <= (next?.startMs ?? run.endMs)) continue
    if (!continues && next !== undefined && wasCutOffAlone(history, run, next)) continue
    if (outages.length > 0) yield APPLIED
    if (next !== undefined) yield `${name} ran again`
  }
}

/** Declares a law once for each kind of handler, so that each has a count of its own. */
const lawFor = (kinds: readonly Kind[], law: string, check: (task: Task, history: History) => Findings) =>
  kinds.flatMap((kind) =>
    defineGuarantees<History>('attempts', {
      *[`${law} (${kind})`](history: History) {
        for (const task of history.tasks) if (task.kind === kind) yield* check(task, history)
      },
    }),
  )

export const guarantees = [
  ...lawFor(KINDS, 'whatever is done has finished', doneHasFinished),
  ...lawFor(CAN_CONTINUE, 'with continue, an outage aborts no handler', outageAbortsNothing),
  ...lawFor(KINDS, 'a handler that has seen no abort keeps its result', finishedIsKept),
]
