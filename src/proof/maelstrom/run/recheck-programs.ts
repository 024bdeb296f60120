import { DureError } from '../../../foundation/errors.ts'
import type { RecordedHistory } from '../../verify/history/recorded-history.ts'
import type { CheckResult } from '../../verify/verdict/verdict.ts'
import type { TestResults, TestSetup } from '../../workloads/run/test-record.ts'
import { maelstromWorkloads } from '../workloads/catalogue.ts'
import type { NodeProblem } from './maelstrom-cluster.ts'
import { availabilityOf, verdictOf } from './verdict.ts'

/**
 * Checks the history of a recorded Maelstrom test again. Besides the result, it returns `atLeast`: how many calls of
 * each operation type must have been acknowledged for the result to be conclusive.
 */
export function recheckPrograms(
  { workload: { name }, nodes, maelstrom }: TestSetup,
  history: RecordedHistory,
  before: TestResults | undefined,
): { readonly result: CheckResult; readonly atLeast: Readonly<Record<string, number>> } {
  const workload = maelstromWorkloads.find((each) => each.name === name)
  if (workload === undefined)
    throw new DureError('invalid', `the recorded run has the unknown workload ${name}`)
  const { consistencyModels = ['strict-serializable'], availability } = maelstrom ?? {}
  // The plan is created only for its `check`. `workers`, `topology` and `crashClients` affect only the generated load,
  // so placeholder values are enough.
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
