import { DureError } from '../../foundation/errors.ts'
import { type FaultKind, faultKinds } from '../chaos/nemesis/cluster-under-test.ts'
import { readHistory } from '../files/read-history.ts'
import { workloadNamed } from '../workloads/catalogue.ts'
import { conclude } from '../workloads/run/run-plan.ts'
import type { TestSetup } from '../workloads/run/test-record.ts'
import { checkInThread } from './check/check-in-thread.ts'
import type { FinishedTest } from './run-test.ts'
import type { RunDirectory } from './store/run-directory.ts'
import { testResults } from './test-results.ts'
import { writeReport } from './write-report.ts'

/**
 * Checks a recorded run again, and rewrites its results and report. Use it after a checker has improved, or
 * if a run died before its verdict. An incomplete run can show violations, but cannot be valid.
 */
export async function recheckRun(directory: RunDirectory, signal: AbortSignal): Promise<FinishedTest> {
  const setup = directory.readSetup()
  requireOurs(setup, directory)
  const path = directory.at('history.jsonl')
  const before = directory.readResults()
  const history = readHistory(path)
  const { events } = history
  const { result, atLeast } =
    setup.maelstrom === undefined
      ? {
          result: await checkInThread(path, setup.workload.name, signal),
          atLeast: workloadNamed(setup.workload.name).plan({ workers: 1, prefix: '' }).atLeast,
        }
      : (await import('../maelstrom/run/recheck-programs.ts')).recheckPrograms(setup, history, before)
  const judged = {
    result,
    events,
    isInterrupted: before?.isInterrupted ?? false,
    surprises: before?.surprises ?? [],
    files: before?.files ?? ['history.jsonl', 'history.edn'],
    finalFrom: before?.finalFrom,
    unfinished: before === undefined ? 'The run did not finish.' : before.unfinished,
  }
  const { calls, faults } = testResults({ ...judged, verdict: result.verdict, summary: '' })
  const concluded = conclude(result, {
    atLeast,
    acknowledged: new Map(Object.entries(calls).map(([f, { acknowledged }]) => [f, acknowledged])),
    kinds: setup.faultKinds,
    faults: new Map(
      faultKinds.flatMap((kind): [FaultKind, number][] => (kind in faults ? [[kind, faults[kind]!]] : [])),
    ),
    unfinished: judged.unfinished,
  })
  // Keep the statistics that only the run itself could collect, such as message counts.
  const results = { ...before, ...testResults({ ...judged, ...concluded }) }
  directory.writeResults(results)
  const record = { setup, results, history }
  await writeReport(directory, record, result)
  return { record, result, directory }
}

/**
 * Throws `invalid` unless the run was recorded by `dure test`. This looks at `checkCommand` and not at the workload
 * name, because a user's own service test may have the same name as a built-in workload.
 */
function requireOurs({ checkCommand, name }: TestSetup, directory: RunDirectory): void {
  if (checkCommand?.startsWith('dure test --check') === true) return
  const advice = checkCommand ?? `dure check ${directory.at('history.jsonl')} --model …`
  throw new DureError('invalid', `${name} has its own check, which is not available here: use ${advice}`)
}
