import type { CheckResult } from '../verify/verdict/verdict.ts'
import type { TestRecord } from '../workloads/run/test-record.ts'
import type { RunDirectory } from './store/run-directory.ts'

/** Writes the HTML report of a run to `index.html` in the run's directory. */
export async function writeReport(
  directory: RunDirectory,
  record: TestRecord,
  checked: CheckResult,
): Promise<void> {
  const { renderReport } = await import('../report/render-report.ts')
  directory.writeReport(renderReport(record, checked))
}
