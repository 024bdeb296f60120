import { APPLIED, defineGuarantees } from '../../support/guarantee.ts'
import type { History } from './history.ts'
import { isCausedBy } from './interpreter.ts'

/** The time that a cancellation may take to reach a handler. */
const ABORT_MS_MAX = 1_000

const nameOf = (path: string): string => (path === '' ? 'the parent' : `the child ${path}`)

/** The guarantees that hold whatever the timing. `check.ts` compares the outcome with that of the reference. */
export const guarantees = defineGuarantees<History>('saga-replay', {
  *'a replay sees what the run saw, in the same order'({ runs }) {
    for (const [path, run] of runs)
      for (const [number, { trace }] of run.executions.entries()) {
        const other = run.furthest
        const at = trace.findIndex((entry, index) => entry !== other.trace[index])
        if (trace !== other.trace && trace.length > 0) yield APPLIED
        if (at === -1) continue
        const from = (entries: readonly string[]) => entries.slice(at, at + 6).join(', ')
        yield [
          `${nameOf(path)} ${trace.slice(0, at).join(', ')}. Then`,
          `execution ${number + 1} ${from(trace)}`,
          `execution ${run.executions.indexOf(other) + 1} ${from(other.trace)}`,
        ].join('\n')
      }
  },

  *'no run needs an operator'({ runs }) {
    for (const [path, { final }] of runs) {
      yield APPLIED
      if (!['done', 'undone', 'stopped', 'waiting'].includes(final!.state))
        yield `${nameOf(path)} is ${final!.state}: ${JSON.stringify(final!.error)}`
    }
  },

  *'the function does not see an outage'({ runs, hasMetOutage }) {
    if (hasMetOutage) yield APPLIED
    for (const [path, { executions }] of runs)
      for (const error of executions.flatMap(({ errors }) => errors))
        if (isCausedBy(error, 'Outage')) yield `${nameOf(path)} got ${error}`
  },

  *'a run returns what its function has computed'({ parent }) {
    const { state, result } = parent.final!
    if (state === 'done') yield APPLIED
    if (state === 'done' && result !== parent.furthest.end?.seen) yield `the result is ${result}`
  },

  *'a step succeeds once, unless its worker dies'({ runs, mode }) {
    if (mode.losesResults) return
    for (const { succeeded } of runs.values()) {
      if (succeeded.length > 0) yield APPLIED
      yield* succeeded.filter((step, at) => succeeded.indexOf(step) !== at)
    }
  },

  *'exactly the steps of a compensated run are compensated'({ runs, parent }) {
    for (const [path, { final, compensable, compensated }] of runs) {
      const { state } = final!
      if (state === 'undone' && compensable.size > 0) yield APPLIED
      if (state === 'undone')
        for (const step of compensable) if (!compensated.has(step)) yield `${step} was not compensated`
      if (state === 'done' && compensated.size > 0)
        yield `${nameOf(path)} is done, but has run a compensation`
      if (parent.final!.state === 'undone' && state !== 'undone' && state !== 'stopped')
        yield `${nameOf(path)} is ${state}, although its parent is compensated`
    }
  },

  *'no job outlives its run'({ runs, jobEndsMs }) {
    for (const [path, { final }] of runs) {
      const { state, endedAtMs = Infinity, steps } = final!
      // A stop ends the run first, and a worker may die before it has cancelled the jobs.
      for (const { name, jobs } of state === 'stopped' ? [] : steps) {
        if (jobs === undefined) continue
        yield APPLIED
        if ((jobEndsMs.get(`${jobs.idPrefix}0`) ?? 0) > endedAtMs + ABORT_MS_MAX)
          yield `the job of ${name} ran on after ${nameOf(path)} had ended`
      }
    }
  },

  *'a run that waits for several messages gets the earliest first'({ parent, sent }) {
    const { receipts } = parent.furthest
    for (const [at, { value, awaitedAfter }] of receipts.entries()) {
      // A message that a losing branch has given back was not available all the time.
      if (receipts.findIndex((each) => each.value === value) < at) continue
      for (const other of receipts.slice(awaitedAfter, at)) {
        yield APPLIED
        if (sent.indexOf(other.value) > sent.indexOf(value)) yield `${other.value} overtook ${value}`
      }
    }
  },

  *'a message that a loop has yielded is not given back'({ parent }) {
    const { receipts } = parent.furthest
    for (const [at, { value, isFromLoop }] of receipts.entries()) {
      if (!isFromLoop) continue
      yield APPLIED
      if (receipts.findLastIndex((each) => each.value === value) > at) yield value
    }
  },

  *'a question gets the reply that a replay computes'({ parent, questions }) {
    for (const [value, answer] of questions) {
      const reply = parent.furthest.replies.get(value)
      if (answer === undefined && parent.final!.state !== 'waiting') yield `${value} is pending after the end`
      if (!reply?.hasReturned && answer?.reply === undefined) continue
      yield APPLIED
      if (answer?.reply !== reply?.value) yield `${value} got "${answer?.reply}" instead of "${reply?.value}"`
    }
  },

  *'progress never goes back'({ reports }) {
    if (new Set(reports).size > 1) yield APPLIED
    if (reports.some((value, at) => value < (reports[at - 1] ?? 0))) yield reports.join(', ')
  },

  *'a report is stored before the next reply, suspension or end'({ parent, questions }) {
    const { replies, reports, end } = parent.furthest
    for (const [value, answer] of questions)
      if (answer?.reply !== undefined && Number(answer.progress ?? 0) < replies.get(value)!.reports)
        yield `the progress was ${answer.progress} after the reply to ${value}`
    const progress = Number(parent.final!.progress ?? 0)
    if ((end?.reports ?? reports) > 0) yield APPLIED
    if (progress < (end?.reports ?? reports) || progress > reports)
      yield `the final progress is ${progress}, after ${reports} reports`
  },
})
