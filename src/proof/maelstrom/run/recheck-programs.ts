import { DureError } from '../../../foundation/errors.ts'
import type { RecordedHistory } from '../../verify/history/recorded-history.ts'
import type { CheckResult } from '../../verify/verdict/verdict.ts'
import type { TestResults, TestSetup } from '../../workloads/run/test-record.ts'
import { maelstromWorkloads } from '../workloads/catalogue.ts'
import type { NodeProblem } from './maelstrom-cluster.ts'
import { availabilityOf, verdictOf } from './verdict.ts'

/** Checks a recorded Maelstrom test again, and returns the minimum number of calls that the check needs. */
export function recheckPrograms(
  { workload: { name }, nodes, maelstrom }: TestSetup,
  history: RecordedHistory,
  before: TestResults | undefined,
): { readonly result: CheckResult; readonly atLeast: Readonly<Record<string, number>> } {
  const workload = maelstromWorkloads.find((each) => each.name === name)
  if (workload === undefined)
    throw new DureError('invalid', `the recorded run has the unknown workload ${name}`)
  const { consistencyModels = ['strict-serializable'], availability } = maelstrom ?? {}
  // The other options shape only the load, not the check.
  const plan = workload.plan({
    nodes,
    workers: nodes.length,
    topology: {},
    consistencyModels,
    crashClients: true,
  })
  const { problems = [] } = (before ?? {}) as { readonly problems?: readonly NodeProblem[] }
  const found = plan.check(history, { finalFrom: before?.finalFrom })
  return { result: verdictOf(found, problems, availabilityOf(history, availability)), atLeast: plan.atLeast }
}
