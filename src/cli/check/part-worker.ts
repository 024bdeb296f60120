import { parentPort, workerData } from 'node:worker_threads'
import { checkPart } from '../../proof/verify/linearizability/check-linearizable.ts'
import type { PartResult } from '../../proof/verify/linearizability/linearizability-result.ts'
import type { ModelOptions } from '../../proof/verify/linearizability/models/library-model.ts'
import { modelNamed } from '../../proof/verify/linearizability/models/models.ts'
import type { Part } from '../../proof/verify/linearizability/split-history.ts'
import type { CheckLimits } from './check-job.ts'

/** The `workerData` of a thread that checks independent parts of a history: the model and the resource limits. */
export interface ModelForParts extends CheckLimits {
  readonly name: string
  readonly options: ModelOptions
}

export interface PartsJob {
  readonly job: number
  readonly parts: readonly Part<unknown, unknown>[]
  /** The maximum number of search steps for checking each part of the history. */
  readonly steps: number
}

/** One result per part, in order. Parts after an invalid one are skipped. */
export interface PartsResponse {
  readonly job: number
  readonly results: readonly PartResult[]
}

// Pool thread: receives parts of a history and posts their results.
const { name, options, memoryBytes, deadlineMs } = workerData as ModelForParts
const model = modelNamed(name, options)!
parentPort!.on('message', ({ job, parts, steps }: PartsJob) => {
  const results: PartResult[] = []
  for (const part of parts) {
    results.push(checkPart(part, model, { steps, memoryBytes, isOver: () => Date.now() > deadlineMs }))
    if (results.at(-1)!.verdict === 'invalid') break
  }
  parentPort!.postMessage({ job, results } satisfies PartsResponse)
})
