import type { ReadOptions } from '../../ports/key-value/key-value-store.ts'
import type { TaskOptions } from '../core/background-task.ts'
import type { BlockContext } from '../core/block-context.ts'
import type { WorkerHealth } from '../core/worker-health.ts'
import { LogTask } from '../topic/log-task.ts'
import type { ProjectionTarget } from './projection-target.ts'

interface ProjectionTaskOptions extends TaskOptions {
  readonly version: number
  readonly target: Pick<ProjectionTarget<never>, 'recordedLive'>
  /** See `EventLog.stallOf`. */
  readonly stall: () => string | undefined
}

/** A projection in `dure.health()`. In every process, also on standby, it has a warning until its version is live. */
export class ProjectionTask extends LogTask {
  readonly #options: ProjectionTaskOptions
  #warning: string | undefined
  #hasBeenLive = false

  constructor(context: BlockContext, options: ProjectionTaskOptions) {
    super(context, options)
    this.#options = options
  }

  async refresh(call: ReadOptions): Promise<void> {
    if (this.#hasBeenLive) return
    const { version, target } = this.#options
    const live = await target.recordedLive(call)
    this.#hasBeenLive ||= live !== undefined && live >= version
    const seen = live === undefined ? 'no version is live yet' : `readers see version ${live}`
    this.#warning = this.#hasBeenLive ? undefined : `version ${version} is being built, and ${seen}`
  }

  override get health(): WorkerHealth {
    const warning = this.#warning ?? this.#options.stall()
    return warning === undefined ? super.health : { ...super.health, warning }
  }
}
