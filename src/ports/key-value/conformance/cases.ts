import { appendCases } from './append-cases.ts'
import { callCases } from './call-cases.ts'
import { changeMarkCases } from './change-mark-cases.ts'
import { claimCases } from './claim-cases.ts'
import { commitCases } from './commit-cases.ts'
import { comparedRangeCases } from './compared-range-cases.ts'
import { concurrencyCases } from './concurrency-cases.ts'
import type { ConformanceCase } from './conformance-case.ts'
import { countCases } from './count-cases.ts'
import { faultCases } from './fault-cases.ts'
import { getManyCases } from './get-many-cases.ts'
import { leaseCases } from './lease-cases.ts'
import { rangeCases } from './range-cases.ts'
import { reverseRangeCases } from './reverse-range-cases.ts'
import { singleKeyCases } from './single-key-cases.ts'
import { timeToLiveCases } from './time-to-live-cases.ts'
import { watchCases } from './watch-cases.ts'
import { watchEndCases } from './watch-end-cases.ts'

const ofSeveralKeys = (each: ConformanceCase): ConformanceCase => ({
  ...each,
  needs: ['severalKeys', ...(each.needs ?? [])],
})

/**
 * The conformance cases that every key-value engine must pass. `runCases` runs them without a test runner. To use one:
 *
 * ```ts
 * for (const { name, run } of cases) {
 *   test(name, () => run({ open: () => connect(cluster), prefix: `${randomUUID()}/`, clock }))
 * }
 * ```
 */
export const cases: readonly ConformanceCase[] = [
  ...singleKeyCases,
  ...getManyCases.map(ofSeveralKeys),
  ...commitCases,
  ...comparedRangeCases.map(ofSeveralKeys),
  ...appendCases.map(ofSeveralKeys),
  ...claimCases.map(ofSeveralKeys),
  ...rangeCases,
  ...reverseRangeCases,
  ...countCases,
  ...callCases,
  ...concurrencyCases,
  ...watchCases,
  ...watchEndCases,
  ...timeToLiveCases,
  ...leaseCases,
  ...changeMarkCases,
  ...faultCases,
]
