import { parentPort, workerData } from 'node:worker_threads'
import { DureError } from '../../../foundation/errors.ts'
import { readHistory } from '../../files/read-history.ts'
import { workloadNamed } from '../../workloads/catalogue.ts'
import type { CheckJob, CheckJobResult } from './check-job.ts'

function judge({ path, workload, memoryBytes, deadlineMs }: CheckJob): CheckJobResult {
  try {
    const history = readHistory(path)
    // The plan is created only for its `check`. `workers` and `prefix` affect only the generated load, so placeholder
    // values are enough.
    const plan = workloadNamed(workload).plan({ workers: 1, prefix: '' })
    const isOver = () => Date.now() > deadlineMs
    return {
      kind: 'judged',
      result: plan.check(history, { steps: Number.POSITIVE_INFINITY, memoryBytes, isOver }),
    }
  } catch (error) {
    if (error instanceof DureError) return { kind: 'refused', code: error.code, message: error.message }
    throw error
  }
}

// This worker thread checks one history and posts the verdict.
parentPort!.postMessage(judge(workerData as CheckJob))
