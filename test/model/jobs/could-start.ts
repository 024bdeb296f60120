import { type Attempt, DEFAULT_GRACE_MS } from '../harness/handler.ts'
import {
  canNeverFit,
  concurrencyAt,
  costOf,
  type History,
  type Job,
  type Observation,
  unitsBetween,
} from './history.ts'

/** The liveness timeout, and the time that the other workers need to notice it. */
const RECOVERY_MS = 16_000

/** Whether a job was runnable, and every limit had room for it, for the whole time between two observations. */
export function couldStart(history: History, job: Job, from: Observation, to: Observation): boolean {
  const { world, setup, jobs, calls } = history
  const state = from.open.get(job)
  if (state === undefined || !to.open.has(job) || from.isPaused || to.isPaused) return false
  const { work, perKey } = setup
  const hasStarted = (each: Job): boolean => each.attempts.some(({ startMs }) => startMs <= to.atMs)
  const isHandled = ({ startMs, endMs, abortMs }: Attempt): boolean =>
    startMs <= to.atMs && Math.min(endMs, abortMs + (work.graceMs ?? DEFAULT_GRACE_MS)) >= from.atMs
  // The jobs of a batch run until its handler has returned.
  const running = new Set(calls.filter((call) => call.some(isHandled)).flat())
  const isRunning = (attempt: Attempt): boolean => running.has(attempt)
  const usesRate = (attempts: readonly Attempt[], perSecond: number | undefined): boolean =>
    perSecond !== undefined &&
    attempts.some(({ startMs }) => startMs <= to.atMs && startMs + 1_000 / perSecond > from.atMs)

  const isRetry = hasStarted(job) || state.attempts > 0
  const dueMs = isRetry ? (state.dueAtMs ?? 0) : job.dueMs + (job.options.debounce?.delayMs ?? 0)
  if (dueMs > from.atMs || job.attempts.some(isRunning)) return false
  if (!isRetry && job.dueMs + (job.options.expiresInMs ?? Infinity) <= to.atMs) return false
  // A debounced job waits for its predecessor.
  if (
    job.options.debounce &&
    jobs.some((other) => other !== job && other.options.debounce && hasStarted(other))
  )
    return false
  if (world.crashes.some(({ atMs }) => atMs <= to.atMs && atMs + RECOVERY_MS > from.atMs)) return false
  if (world.outages.some(({ fromMs, toMs }) => fromMs <= to.atMs && toMs >= from.atMs)) return false
  // A process runs the suspects of a crash one at a time.
  const next = job.attempts.find(({ startMs }) => startMs > to.atMs)
  if (
    next !== undefined &&
    suspectAttempts(job).includes(next) &&
    jobs.flatMap(suspectAttempts).some((each) => each.process === next.process && isRunning(each))
  )
    return false
  if (usesRate(calls.flat(), work.perSecond)) return false
  if (setup.quota !== undefined) {
    const { count, perMs } = setup.quota.limiter
    const sinceMs = from.atMs - perMs - world.skewMs
    // A crashed worker may have taken units, and keeps its position among the waiters until it is overdue.
    if (
      world.crashes.some(({ atMs }) => atMs <= to.atMs && atMs + world.workers.length * RECOVERY_MS > sinceMs)
    )
      return false
    // No job overtakes one that waits for its units.
    const left = count - unitsBetween({ setup, jobs }, sinceMs, to.atMs)
    if (
      [...from.open.keys(), ...to.open.keys()].some(
        (each) => !canNeverFit(setup, each) && costOf(setup, each) > left,
      )
    )
      return false
  }

  if (job.key !== undefined) {
    const others = jobs.filter((other) => other !== job && other.key === job.key)
    const attempts = [job, ...others].flatMap((each) => each.attempts)
    const limit = Math.min(from.keyLimit, to.keyLimit)
    if (attempts.filter(isRunning).length >= limit || usesRate(attempts, perKey.perSecond)) return false
    // Order requires that a job which waits for its retry holds up its key.
    if (limit === 1 && others.some((other) => from.open.has(other) && hasStarted(other))) return false
  }

  // The end of a lease starts no grace period, so the handler keeps its slot until it ends.
  const hasSlot = (attempt: Attempt): boolean =>
    isRunning(attempt) ||
    (attempt.abortCode === 'lease-lost' && attempt.startMs <= to.atMs && attempt.endMs >= from.atMs)
  const load = (worker: unknown): number =>
    calls.filter((call) => call[0]?.process === worker && call.some(hasSlot)).length
  return from.workers.some(
    (worker) =>
      to.workers.includes(worker) &&
      load(worker) <
        Math.min(concurrencyAt(history, worker, from.line), concurrencyAt(history, worker, to.line)),
  )
}

/** The attempts that follow two lost workers in a row, and a last attempt that follows one. */
function suspectAttempts({ attempts }: Job): Attempt[] {
  const wasLost = (at: number): boolean =>
    attempts[at]?.outcome === 'is killed' || attempts[at]?.lost !== undefined
  return attempts.filter(({ told }, at) => wasLost(at - 1) && (wasLost(at - 2) || told.isLastAttempt))
}
