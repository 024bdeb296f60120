import { APPLIED, defineGuarantees, type Findings } from '../../support/guarantee.ts'
import { failsAtOnce, isOutOfTime, mayBeUsedUp, policyOf } from '../harness/attempt-rules.ts'
import { type Attempt, hasSucceeded, runningAt, untilConfirmed } from '../harness/handler.ts'
import { couldStart } from './could-start.ts'
import {
  canNeverFit,
  concurrencyAt,
  type History,
  type Job,
  pairs,
  resultOf,
  unitsBetween,
} from './history.ts'

/** How long a job may wait although it could start. */
const START_WITHIN_MS = 1_500

export const guarantees = defineGuarantees<History>('jobs', {
  *'every accepted job reaches one end state, for a reason'(history) {
    for (const job of history.jobs) {
      if (job.duplicateOf || job.mergedInto) continue
      const possible = possibleEnds(history, job)
      const reported = reportedEnds(job)
      yield APPLIED
      if (possible.length === 0 || reported.length > 1 || reported.some((end) => !possible.includes(end)))
        yield `${job.name} is reported as [${reported}], and can only be [${possible}]`
    }
  },

  *'a job has its own result'({ jobs, setup }) {
    for (const job of jobs) {
      const { reply = {} } = job
      const owner = ownerOf(job)
      if ('value' in reply) yield APPLIED
      if ('value' in reply && reply.value !== resultOf(owner)) yield `${job.name} returned ${reply.value}`
      const mayHaveNone =
        setup.queue.keepMs === 0 || job.duplicateOf || owner.behaviour.quirk === 'returns too much'
      if (reply.code?.startsWith('job-') === false && !mayHaveNone) yield `${job.name} has no result`
    }
  },

  *'a job takes effect once'({ jobs, effects, world }) {
    for (const { name, attempts, duplicateOf, deadLettered = Infinity } of jobs) {
      if (attempts.some(({ start }) => start > deadLettered)) yield `${name} ran after it had failed`
      if (effects.has(name) || (world.crashes.length === 0 && attempts.some(hasSucceeded))) yield APPLIED
      if ((effects.get(name) ?? 0) > 1) yield `${name} was confirmed twice`
      if (duplicateOf && attempts.length > 0) yield `${name} is a duplicate, and ran`
      if (world.crashes.length === 0 && attempts.filter(hasSucceeded).length > 1)
        yield `${name} succeeded twice`
    }
  },

  *'a worker runs no more handlers than its concurrency'(history) {
    const { calls, setup } = history
    const { work, batch } = setup
    for (const attempt of calls.flat()) {
      const own = calls.filter((call) => call[0]?.process === attempt.process)
      const running = own.filter((call) => runningAt(attempt, call, work.graceMs).length > 0)
      const limit = concurrencyAt(history, attempt.process, attempt.start)
      if (running.length === limit) yield APPLIED
      if (running.length > limit) yield `${names(running.flat())} ran together`
    }
    for (const call of calls) if (call.length > (batch?.size ?? 3)) yield `${names(call)} were one batch`
  },

  *'a key runs no more handlers than its concurrency'({ jobs, setup, limitRaised }) {
    for (const attempts of attemptsByKey(jobs)) {
      for (const attempt of attempts) {
        const limit = (setup.perKey.concurrency ?? Infinity) + (attempt.start > limitRaised ? 1 : 0)
        const running = runningAt(attempt, attempts.map(untilConfirmed), setup.work.graceMs)
        if (running.length === limit && attempts.length > limit) yield APPLIED
        if (running.length > limit) yield `${names(running)} ran together`
      }
    }
  },

  *'with a concurrency of 1, a key runs its jobs in the order of their adds'({ jobs, setup, limitRaised }) {
    if (setup.perKey.concurrency !== 1) return
    for (const [first, second] of pairs(
      jobs.filter(({ key, rank }) => key !== undefined && rank !== undefined),
    )) {
      if (first.key !== second.key || first.options.priority !== second.options.priority) continue
      const overtaking = second.attempts[0]?.start ?? Infinity
      if (overtaking >= limitRaised) continue
      if (first.attempts.some(({ startMs }) => startMs >= second.addedMs)) yield APPLIED
      if (first.attempts.some(({ start }) => start > overtaking))
        yield `${second.name} overtook ${first.name}`
    }
  },
})

/** These need exact times, or observations during which nothing changes. */
export const timedGuarantees = defineGuarantees<History>('jobs', {
  *'counts agree with lists'({ listings }) {
    for (const { counts, listed } of listings) {
      if (listed.length > 0) yield APPLIED
      const count = (phase: string): number => listed.filter(({ state }) => state === phase).length
      if (new Set(listed.map(({ id }) => id)).size < listed.length) yield 'an id is listed twice'
      for (const phase of ['waiting', 'delayed', 'running'] as const) {
        if (counts[phase] !== count(phase))
          yield `${counts[phase]} jobs are counted as ${phase}, and ${count(phase)} are listed`
      }
      const letters = listed.filter(({ state, data }) => state === 'failed' && data !== undefined)
      if (counts.failed !== letters.length)
        yield `${counts.failed} of ${letters.length} dead letters are counted`
    }
  },

  *'a job starts only when it is due, and neither expired, cancelled nor paused'({
    jobs,
    world,
    setup,
    observations,
  }) {
    const fillMs = setup.batch ? (setup.batch.waitMs ?? 0) : 0
    for (const { name, attempts, addedMs, dueMs, expiryMs, cancelled = Infinity } of jobs) {
      if (
        world.crashes.length === 0 &&
        attempts[0] &&
        attempts[0].startMs > expiryMs + world.skewMs + fillMs + 1
      )
        yield `${name} had expired`
      for (const { start, startMs } of attempts) {
        if (addedMs < dueMs - world.skewMs) yield APPLIED
        if (startMs < dueMs - world.skewMs) yield `${name} was not due`
        if (start > cancelled && fillMs === 0) yield `${name} was cancelled`
        const from = observations.findLastIndex(({ atMs }) => atMs < startMs - fillMs)
        const around = observations.slice(from, observations.findLastIndex(({ atMs }) => atMs <= startMs) + 2)
        if (from >= 0 && around.every(({ isPaused }) => isPaused)) yield `${name} started during a pause`
      }
    }
  },

  *'jobs start no faster than the rate limits'({ jobs, calls, setup, world }) {
    // The jobs of 100 ms may start together, and so may those of a batch.
    const slackMs = 101 + (setup.batch?.waitMs ?? 0) + world.skewMs
    function* tooFast(attempts: readonly Attempt[], perSecond = Infinity): Findings {
      const sorted = attempts.toSorted((left, right) => left.start - right.start)
      for (const [[from, first], [to, last]] of pairs([...sorted.entries()])) {
        // These attempts are too many to start together.
        if (to - from > (slackMs * perSecond) / 1_000) yield APPLIED
        if (to - from > ((last.startMs - first.startMs + slackMs) * perSecond) / 1_000)
          yield `${names(sorted.slice(from, to + 1))} started within ${last.startMs - first.startMs} ms`
      }
    }
    yield* tooFast(calls.flat(), setup.work.perSecond)
    for (const attempts of attemptsByKey(jobs)) yield* tooFast(attempts, setup.perKey.perSecond)
  },

  *'the jobs of any period cost no more than the limiter allows'(history) {
    if (history.setup.quota === undefined) return
    const { count, perMs } = history.setup.quota.limiter
    for (const { name, startMs } of history.calls.flat()) {
      const units = unitsBetween(history, startMs - perMs + history.world.skewMs + 1, startMs)
      if (units === count) yield APPLIED
      if (units > count) yield `${name} brought the usage to ${units}`
    }
  },

  *'among the due jobs of a key, the highest priority starts first'({
    jobs,
    setup,
    world,
    observations,
    claims,
  }) {
    // A job that a crashed worker had claimed is not available meanwhile.
    if (world.crashes.length > 0) return
    for (const job of jobs) {
      const { name, key, options, dueMs, addedMs } = job
      const [first] = job.attempts
      if (first === undefined || options.debounce) continue
      const knownMs = Math.max(dueMs, addedMs) + 1_000 + world.skewMs
      for (const lower of jobs) {
        if (lower.key !== key || (lower.options.priority ?? 0) >= (options.priority ?? 0)) continue
        // A job that waits for a limiter is claimed already.
        const waitsSince = (startMs: number): boolean =>
          setup.quota !== undefined &&
          observations.every(
            ({ atMs, claimed }) =>
              atMs <= knownMs || atMs >= startMs || claimed.includes(lower) || claimed.includes(job),
          )
        // Workers get units in the order in which they began to wait, whatever their jobs are.
        const waitsElsewhere = (startMs: number, process: Attempt['process']): boolean =>
          process !== first.process && claims.wasClaimed(job.id!, startMs)
        // In an ordered key, a retry keeps its place.
        const attempts =
          key !== undefined && setup.perKey.concurrency === 1 ? lower.attempts.slice(0, 1) : lower.attempts
        const mustWait = (startMs: number, process: Attempt['process']): boolean =>
          knownMs < startMs && !waitsSince(startMs) && !waitsElsewhere(startMs, process)
        const claimedMs = first.startMs - (setup.batch?.waitMs ?? 0)
        for (const { startMs, process } of attempts) {
          if (startMs < claimedMs && mustWait(startMs, process)) yield `${lower.name} overtook ${name}`
          // The lower job was waiting too, and nothing would have excused it for starting first.
          const wasWaiting = Math.max(lower.dueMs, lower.addedMs) < claimedMs && claimedMs <= startMs
          if (wasWaiting && mustWait(claimedMs, process)) yield APPLIED
        }
      }
    }
  },

  *'the jobs of one key that wait for units do not fill a worker'({ setup, world, observations, resizes }) {
    const { concurrency: initial = 1, perSecond = setup.perKey.perSecond } = setup.work
    // Claimed jobs also wait for rate limits, and after a crash.
    if (perSecond !== undefined || world.crashes.length > 0) return
    for (const { line, claimed, open, workers } of observations) {
      // A job may have been claimed under an earlier concurrency. With a concurrency of 1, one job fills the worker.
      const places = workers.map((worker) => {
        const own = resizes.filter((each) => each.process === worker && each.line <= line)
        return Math.max(2, initial, ...own.map(({ concurrency }) => concurrency)) - 1
      })
      if (initial === 1 && resizes.length === 0) return
      const waiting = claimed.filter((job) => job.key !== undefined && open.get(job)?.state === 'waiting')
      for (const [key, own] of Map.groupBy(waiting, (job) => job.key)) {
        if (setup.quota !== undefined) yield APPLIED
        if (own.length > places.reduce((sum, count) => sum + count, 0))
          yield `${own.length} jobs of ${key} are claimed`
      }
    }
  },

  *'a runnable job starts whenever there is capacity'(history) {
    for (const job of history.jobs) {
      let since = history.observations[0]!
      for (const now of history.observations) {
        if (!couldStart(history, job, since, now)) since = now
        else if (now.atMs - since.atMs > START_WITHIN_MS + history.world.skewMs)
          yield `${job.name} could have started from ${history.world.timeOf(since.atMs)} to ${history.world.timeOf(now.atMs)}`
        else if (now.atMs > since.atMs) yield APPLIED
      }
    }
  },
})

/** The end states that the application's own actions can explain. */
function possibleEnds(history: History, job: Job): string[] {
  const { attempts, behaviour, options } = job
  if (history.effects.has(job.name)) return ['done']
  if (job.cancelled) return ['cancelled']
  const ends = []
  if (!behaviour.confirms && attempts.some(({ outcome }) => outcome === 'returns')) ends.push('done')
  if (options.expiresInMs !== undefined && attempts.length === 0) ends.push('expired')
  if (mayFail(history, job) || canNeverFit(history.setup, job)) ends.push('failed')
  return ends
}

function mayFail({ world, calls, setup: { work } }: History, job: Job): boolean {
  // A timeout applies to the whole batch.
  const isAborted = (attempt: Attempt): boolean =>
    calls.some((call) => call.includes(attempt) && call.some(({ abortMs }) => abortMs < Infinity))
  const failures = job.attempts.filter((each) => each.outcome === 'throws' || isAborted(each)).length
  if (failures > 0 && failsAtOnce(work)) return true
  const crashes = world.crashes.filter(
    ({ atMs, line }) => atMs >= job.addedMs && line < (job.deadLettered ?? Infinity),
  )
  // Jobs that crash their workers cannot fail a sound job, unless one crash does.
  const isBystander = failures === 0 && crashes.every(({ by }) => by !== undefined && by !== job.name)
  const policy = policyOf(work, job.options)
  if (failures > 0 && isOutOfTime(world, job, policy)) return true
  return mayBeUsedUp(policy, failures, isBystander ? Math.min(1, crashes.length) : crashes.length)
}

function reportedEnds({ reply = {}, cancelled, deadLettered }: Job): string[] {
  const ends = new Set<string>()
  if ('value' in reply) ends.add('done')
  if (reply.code?.startsWith('job-')) ends.add(reply.code.slice('job-'.length))
  if (cancelled) ends.add('cancelled')
  if (deadLettered) ends.add('failed')
  return [...ends]
}

/** The job whose data the handler receives for this add. */
function ownerOf(job: Job): Job {
  const other = job.duplicateOf ?? job.mergedInto
  return other === undefined ? job : ownerOf(other)
}

function* attemptsByKey(jobs: readonly Job[]): Generator<Attempt[]> {
  for (const [key, own] of Map.groupBy(jobs, (job) => job.key))
    if (key !== undefined) yield own.flatMap(({ attempts }) => attempts)
}

const names = (attempts: readonly Attempt[]): string => attempts.map(({ name }) => name).join(', ')
