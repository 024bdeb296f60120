import { PartitionUnavailableError } from '../../ports/event-log/partition-unavailable-error.ts'
import { BackgroundTask } from '../core/background-task.ts'
import type { WorkerHealth } from '../core/worker-health.ts'

/**
 * A background task that uses an event log. While it lacks only a partition, it is `degraded` rather than `retrying`:
 * it keeps working on the others, and every process would otherwise fail its readiness probe at the same time.
 */
export class LogTask extends BackgroundTask {
  #lacksPartition = false

  override failed(error: unknown): number {
    this.#lacksPartition = error instanceof PartitionUnavailableError
    return super.failed(error)
  }

  override get health(): WorkerHealth {
    const health = super.health
    const isDegraded = health.state === 'retrying' && this.isFailing && this.#lacksPartition
    return isDegraded ? { ...health, state: 'degraded' } : health
  }
}
