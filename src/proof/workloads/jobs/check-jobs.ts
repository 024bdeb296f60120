import { counted } from '../../../foundation/text/counted.ts'
import { AnomalyList, conclude } from '../../verify/checks/anomaly-list.ts'
import { operationsOf, spentOn } from '../../verify/checks/client-operations.ts'
import type { HistoryValue } from '../../verify/history/event.ts'
import type { RecordedHistory } from '../../verify/history/recorded-history.ts'
import type { CheckResult } from '../../verify/verdict/verdict.ts'
import { LAST_ATTEMPT_LOG } from './failing-jobs.ts'
import { ID_LOG, isConfirmed, KEY_LOG, limitOf, SEQUENCE_LENGTH, UNIQUE_LOG } from './job-process.ts'

const ANOMALIES = [
  'lost-job',
  'starved-job',
  'failed-job',
  'repeated-effect',
  'begun-after-its-end',
  'token-went-back',
  'torn-transaction',
  'exceeded-limit',
  'overtaken-job',
  'starved-key',
  'shared-unique-key',
  'unique-key-left-taken',
  'repeated-last-attempt',
] as const

/**
 * How many backlogged jobs of one key may start before a newly added job of another key. Round-robin scheduling allows
 * one.
 */
const JOBS_AHEAD_MAX = 1

type Report = (name: (typeof ANOMALIES)[number], explanation: string, call?: number) => void
type Calls = ReturnType<typeof operationsOf>
/**
 * The state read at the end of the run, by name. It has a log for each job and each key, the dead-lettered jobs (`dead`),
 * the jobs added with a state change (`changed`), the number of unfinished jobs (`left`), and the versions of the rows of
 * unique keys that remain (`taken`).
 */
type FinalState = ReadonlyMap<string, readonly number[]>

/** Checks the final state against the calls that added jobs. */
export function checkJobs(history: RecordedHistory): CheckResult {
  const anomalies = new AnomalyList(ANOMALIES, {})
  const drain = operationsOf(history, ['drain']).find(({ outcome }) => outcome === 'ok')
  const calls = operationsOf(history, ['add', 'change', 'once', 'sequence', 'unique'])
  const found = (drain?.answer ?? new Map()) as HistoryValue as FinalState
  const report: Report = (name, explanation, call) =>
    anomalies.add(name, () => ({ explanation, events: [call, drain?.call].filter((at) => at !== undefined) }))
  const dead = new Set(found.get('dead'))
  const jobLogs = [...found].filter(([name]) => Number.isInteger(Number(name)))
  const keyLogs = [...found].filter(([name]) => name.startsWith(KEY_LOG))
  const sequenced = new Set(
    calls.filter(({ f, outcome }) => f === 'sequence' && outcome === 'ok').flatMap(jobsOf),
  )

  if (drain !== undefined) checkCalls(calls, found, report)
  for (const [name, log] of jobLogs) checkJobLog(Number(name), log, dead, report)
  for (const [name, log] of keyLogs) checkKeyLog(name.slice(KEY_LOG.length), log, sequenced, report)
  for (const [name, log] of found) {
    if (name.startsWith(UNIQUE_LOG)) checkUniqueLog(name.slice(UNIQUE_LOG.length), log, report)
    if (name.startsWith(LAST_ATTEMPT_LOG) && log.length > 1)
      report(
        'repeated-last-attempt',
        `The failing job ${name.slice(LAST_ATTEMPT_LOG.length)} had ${log.length} last attempts, with the tokens ${log.join(', ')}.`,
      )
  }
  for (const { outcome, answer, call } of operationsOf(history, ['flood'])) {
    if (outcome === 'ok' && typeof answer === 'number' && answer > JOBS_AHEAD_MAX)
      report('starved-key', `In operation ${call}, a job waited for ${answer} jobs of one other key.`, call)
  }
  return conclude(anomalies, {
    subject: 'The queue',
    unknown: drain === undefined ? 'The queue cannot be checked: no client read its final state.' : undefined,
    valid: `${counted(jobLogs.length, 'job')}, each of which was done or is one of ${counted(dead.size, 'dead letter')}.`,
    spent: spentOn(calls.length, jobLogs.length),
  })
}

const jobsOf = ({ f, value }: Calls[number]): number[] =>
  Array.from({ length: f === 'sequence' ? SEQUENCE_LENGTH : 1 }, (_, at) => (value as number) + at)

/**
 * Checks that every acknowledged job has ended, that no rejected job exists, and that each transaction made all of its
 * writes or none.
 */
function checkCalls(calls: Calls, found: FinalState, report: Report): void {
  const dead = new Set(found.get('dead'))
  const changed = new Set(found.get('changed'))
  const mayExist = new Set(calls.filter(({ outcome }) => outcome !== 'failed').flatMap(jobsOf))
  const [left = 0] = found.get('left') ?? []
  // If jobs are unfinished, report a stall and skip the checks below, which would wrongly report those jobs as lost.
  if (left > 0) {
    report('starved-job', `The workers stopped making progress with ${counted(left, 'job')} left.`)
    return
  }
  const taken = found.get('taken')?.length ?? 0
  if (taken > 0)
    report('unique-key-left-taken', `All jobs have ended, but ${counted(taken, 'unique key')} stayed taken.`)
  const hasEnded = (job: number): boolean =>
    dead.has(job) || found.get(`${job}`)?.some((entry) => entry < 0) === true
  for (const operation of calls) {
    const { f, outcome, answer, call } = operation
    const [verdict, id] = f === 'unique' && typeof answer === 'string' ? answer.split(' ') : []
    const isAdded = outcome === 'ok' && (f !== 'unique' || verdict === 'added')
    // A duplicate may replace a job that has failed. It then runs under that job's id, and must end in its place.
    const values = found.get(`${ID_LOG}${id}`) ?? []
    for (const job of jobsOf(operation)) {
      const log = found.get(`${job}`)
      const exists = log !== undefined || dead.has(job)
      if (isAdded && !hasEnded(values.at(-1) ?? job))
        report(
          'lost-job',
          `Operation ${call} added job ${job}, which is neither done nor a dead letter.`,
          call,
        )
      if (exists && !mayExist.has(job))
        report('failed-job', `Operation ${call} failed, but its job ${job} was started.`, call)
      if (exists && verdict === 'duplicate' && !values.includes(job))
        report(
          'failed-job',
          `Operation ${call} reported a duplicate, but its job ${job} was started under another id.`,
          call,
        )
      if (f === 'change' && exists !== changed.has(job)) {
        const stored = exists ? `job ${job}` : 'change'
        report('torn-transaction', `The transaction of operation ${call} stored only the ${stored}.`, call)
      }
    }
  }
}

/**
 * Checks one job's log: the fencing tokens of its attempts must increase, and no attempt may follow the one that
 * completed it.
 */
function checkJobLog(job: number, log: readonly number[], dead: ReadonlySet<number>, report: Report): void {
  const attempts = `Job ${job} was started with the tokens ${log.map((entry) => (entry < 0 ? `${-entry} (done)` : entry)).join(', ')}`
  const tokens = log.filter((entry) => entry > 0)
  if (tokens.some((token, at) => at > 0 && token <= tokens[at - 1]!))
    report('token-went-back', `${attempts}: each must be larger than the one before.`)
  const end = log.findIndex((entry) => entry < 0)
  if (!isConfirmed(job) || end === -1) return
  if (log.some((entry, at) => at > end && entry < 0))
    report(
      'repeated-effect',
      `${attempts}: its effect is committed with its confirmation, but happened twice.`,
    )
  else if (end < log.length - 1 || dead.has(job))
    report('begun-after-its-end', `${attempts}: a confirmed job must not be retried or dead-lettered.`)
}

/** A job is pending at least from its first entry in the log of its unique key to its last. */
function checkUniqueLog(key: string, log: readonly number[], report: Report): void {
  const at = log.findIndex((job, each) => each > 0 && job !== log[each - 1] && log.indexOf(job) < each)
  if (at !== -1)
    report(
      'shared-unique-key',
      `The jobs ${log[at]} and ${log[at - 1]} were both pending with the unique key "${key}".`,
    )
}

/**
 * Checks the concurrency limit and job order of one key. A slot's holder counts as running at least from its first entry in the
 * key's log to its last. The `sequenced` jobs were added one after another, so they must start in the order of their
 * values.
 */
function checkKeyLog(
  key: string,
  log: readonly number[],
  sequenced: ReadonlySet<number>,
  report: Report,
): void {
  const lastEntries = new Map(log.map((job, at) => [job, at]))
  const active = new Set<number>()
  let latest = Number.NEGATIVE_INFINITY
  for (const [at, job] of log.entries()) {
    if (!active.has(job)) {
      if (active.add(job).size > limitOf(key)) {
        const jobs = [...active].join(', ')
        report(
          'exceeded-limit',
          `The key "${key}" has the limit ${limitOf(key)}, but the ${limitOf(key) === 1 ? 'jobs' : 'attempts'} ${jobs} overlapped.`,
        )
      }
      if (limitOf(key) === 1 && sequenced.has(job)) {
        if (job < latest)
          report(
            'overtaken-job',
            `Job ${job} of the key "${key}" was added before job ${latest}, but started after it.`,
          )
        latest = Math.max(latest, job)
      }
    }
    if (lastEntries.get(job) === at) active.delete(job)
  }
}
