import { APPLIED, defineGuarantees, type Findings } from '../../support/guarantee.ts'
import type { Process } from '../harness/world.ts'
import { BRIEF_MS_MAX, KINDS, type Kind, type Plan } from './generator.ts'
import type { Outcome } from './targets.ts'

/** Twice the number of crashes that ends the retries. */
export const RUNS_MAX = 10
const LEASE_MS = 10_000
/** A lease, and the poll that finds it ended. */
const RECOVERY_MS_MAX = LEASE_MS + 2_000
const WAIT_MS_MAX = 120_000
/** How long others wait for a worker that has announced a pile-up. */
const ANNOUNCED_MS_MAX = 3 * LEASE_MS
/** With `ifDisconnected: 'continue'`, a worker gets this long to reconnect. Events and schedules lack that option. */
const RECONNECT_MS = 8_000

/** One call of a handler. The times are those that its process sees. */
export interface Run {
  readonly process: Process
  readonly attempt: number | undefined
  readonly startMs: number
  endMs: number
  hasFinished?: true
}

export interface Task {
  readonly name: string
  readonly kind: Kind
  /** Tasks with the same scope belong to the same queue, saga, consumer group or schedule. */
  readonly scope: string
  readonly plan: Plan | 'crashes'
  readonly runs: Run[]
  outcome?: Outcome
}

/** Work that was added together, while no other work ran. */
export interface Round {
  readonly tasks: readonly Task[]
  readonly crashes: readonly { readonly atMs: number }[]
  /** The holder of each lease that has ended. */
  readonly lostLeases: readonly Process[]
}

interface History {
  readonly continues: boolean
  readonly workers: number
  readonly rounds: readonly Round[]
}

interface Context {
  readonly continues: boolean
  readonly workers: number
  readonly round: Round
  readonly earlier: readonly Round[]
}

const computeMsOf = ({ plan }: Task): number => (plan === 'crashes' ? 0 : plan.computeMs)
const blocks = (task: Task): boolean => computeMsOf(task) > BRIEF_MS_MAX

function* runsOnce({ name, runs, outcome }: Task): Findings {
  if (runs.length !== 1) yield `${name} ran ${runs.length} times`
  if (outcome !== 'done') yield `${name} has failed`
}

const isBrief = ({ crashes, tasks }: Round): boolean => crashes.length === 0 && !tasks.some(blocks)
const couldLoseLease = (task: Task, { tasks }: Round): boolean => tasks.length * computeMsOf(task) > LEASE_MS

/** Dure decides when a handler starts, but not when it resumes after I/O or a long chain of promises. */
const computesAtStart = ({ awaits }: Plan): boolean => ['nothing', 'a value', 'ten values'].includes(awaits)

function* briefKeepsLease(task: Task, { round }: Context): Findings {
  if (!isBrief(round) || task.plan === 'crashes' || !computesAtStart(task.plan)) return
  if (couldLoseLease(task, round)) yield APPLIED
  for (const { name } of round.lostLeases) yield `${name} lost its lease in the round of ${task.name}`
  yield* runsOnce(task)
}

const outlastsAnnouncement = ({ runs: [first, second] }: Task): boolean =>
  second !== undefined && Math.min(first!.endMs, second.startMs) >= first!.startMs + ANNOUNCED_MS_MAX

function* pileUpIsSurvived(task: Task, { workers, round }: Context): Findings {
  const { name, plan, runs, outcome } = task
  if (!isBrief(round) || plan === 'crashes' || computesAtStart(plan)) return
  if (couldLoseLease(task, round)) yield APPLIED
  if (new Set(round.lostLeases).size < round.lostLeases.length)
    yield `a worker lost two leases in the round of ${name}`
  // A worker learns of a pile-up when a handler ends. Otherwise it is one long block, which each worker may repeat.
  if (plan.thenWaitsMs === 0 && !outlastsAnnouncement(task)) yield* runsOnce(task)
  else if (runs.length > workers || outcome !== 'done')
    yield `${name} ran ${runs.length} times, and is ${outcome}`
}

function* onlyProcessRunsOnce(task: Task, { workers, round }: Context): Findings {
  if (workers > 1 || round.crashes.length > 0) return
  if (round.lostLeases.length > 0) yield APPLIED
  yield* runsOnce(task)
}

function* repeatedOnlyIfTaken({ name, runs }: Task, { round }: Context): Findings {
  // A worker that has other work may take a task, and give it back before it starts.
  if (round.crashes.length > 0 || round.tasks.length > 1) return
  for (const [at, run] of runs.slice(1).entries()) {
    yield APPLIED
    if (run.process === runs[at]!.process) yield `${name} ran twice in a row on ${run.process.name}`
  }
}

function* repeatsEnd({ name, runs, outcome }: Task): Findings {
  if (runs.length > 1) yield APPLIED
  if (runs.length > RUNS_MAX) yield `${name} ran more than ${RUNS_MAX} times`
  if (outcome === 'done' && !runs.some(({ hasFinished }) => hasFinished))
    yield `${name} is done, but its handler stopped early`
}

function* lostAttemptCounts({ name, runs }: Task): Findings {
  for (const [at, { attempt }] of runs.slice(1).entries()) {
    yield APPLIED
    if (attempt! <= runs[at]!.attempt!)
      yield `attempt ${attempt} of ${name} followed attempt ${runs[at]!.attempt}`
  }
}

function* workersWait(task: Task, { round, earlier }: Context): Findings {
  if (!blocks(task) || computeMsOf(task) > WAIT_MS_MAX || round.crashes.length > 0) return
  const lost = earlier
    .filter(({ crashes }) => crashes.length === 0)
    .flatMap(({ tasks }) => tasks)
    .filter(({ scope, runs }) => scope === task.scope && runs.length > 1)
  if (!lost.some((each) => computeMsOf(each) >= computeMsOf(task))) return
  yield APPLIED
  yield* runsOnce(task)
}

/** A worker can also lose work that it has claimed and not started, which leaves no second run. */
const mayHaveLostWork = ({ scope }: Task, { workers, earlier }: Context): boolean =>
  workers > 1 &&
  earlier.some(
    ({ tasks, lostLeases }) =>
      lostLeases.length > 0 && tasks.some((each) => each.scope === scope && each.plan !== 'crashes'),
  )

function* recoveredWithin(limitMs: number, { name, plan, runs }: Task, { crashes }: Round): Findings {
  if (plan !== 'crashes' || crashes.length !== 1 || runs.length < 2) return
  yield APPLIED
  const tookMs = runs[1]!.startMs - crashes[0]!.atMs
  if (tookMs > limitMs) yield `${name} was recovered after ${tookMs} ms`
}

function* crashIsRecoveredPromptly(task: Task, context: Context): Findings {
  const waitMs = context.continues && task.kind !== 'event' && task.kind !== 'schedule' ? RECONNECT_MS : 0
  if (!mayHaveLostWork(task, context)) yield* recoveredWithin(RECOVERY_MS_MAX + waitMs, task, context.round)
}

function* crashAfterLossIsRecovered(task: Task, context: Context): Findings {
  if (mayHaveLostWork(task, context))
    yield* recoveredWithin(WAIT_MS_MAX + RECOVERY_MS_MAX, task, context.round)
}

/** Declares a law once for each kind of handler, so that each has a count of its own. */
const lawFor = (kinds: readonly Kind[], law: string, check: (task: Task, context: Context) => Findings) =>
  kinds.flatMap((kind) =>
    defineGuarantees<History>('computing', {
      *[`${law} (${kind})`]({ continues, workers, rounds }: History) {
        for (const [at, round] of rounds.entries())
          for (const task of round.tasks)
            if (task.kind === kind)
              yield* check(task, { continues, workers, round, earlier: rounds.slice(0, at) })
      },
    }),
  )

export const guarantees = [
  ...lawFor(KINDS, 'handlers that compute briefly keep the lease and run once', briefKeepsLease),
  ...lawFor(
    KINDS,
    'brief handlers that resume together cost a worker at most one lease and one run',
    pileUpIsSurvived,
  ),
  ...lawFor(KINDS, 'in the only process, a handler that blocks runs once', onlyProcessRunsOnce),
  ...lawFor(KINDS, 'a handler is repeated only if another worker has taken its work', repeatedOnlyIfTaken),
  ...lawFor(KINDS, 'nothing repeats without end, and whatever is done has finished', repeatsEnd),
  ...lawFor(['job', 'batch'], 'an attempt that was lost counts', lostAttemptCounts),
  ...lawFor(KINDS, 'after one loss, workers wait for a handler that blocks as long', workersWait),
  ...lawFor(KINDS, 'without a loss, a crash is recovered after one lease', crashIsRecoveredPromptly),
  ...lawFor(KINDS, 'after a loss, a crash is recovered within about two minutes', crashAfterLossIsRecovered),
]
