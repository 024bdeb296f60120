import { BackgroundTask } from '../../core/background-task.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { hasCode } from '../../core/classify-error.ts'
import { monitorOf } from '../../core/monitor.ts'
import type { OnTrouble } from '../../core/trouble.ts'

/**
 * A background task of a saga worker. It appears in `dure.health()` only while it has a permanent error or the disk is full,
 * because the worker's job-claiming loop already has an entry there, which shows other outages.
 */
export class SagaTask extends BackgroundTask {
  readonly #context: BlockContext

  constructor(
    context: BlockContext,
    { name, onTrouble }: { readonly name: string; readonly onTrouble: OnTrouble | undefined },
    action: string,
  ) {
    super(context, { where: `saga ${name}`, action, worker: { kind: 'saga', name }, onTrouble })
    this.#context = context
    this.close()
  }

  override failed(error: unknown): number {
    const delayMs = super.failed(error)
    if (this.health.state === 'failed' || hasCode(error, 'disk')) monitorOf(this.#context).workers.add(this)
    return delayMs
  }

  override succeeded(): void {
    super.succeeded()
    this.close()
  }
}
