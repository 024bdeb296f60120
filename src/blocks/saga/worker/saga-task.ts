import { BackgroundTask } from '../../core/background-task.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { monitorOf } from '../../core/monitor.ts'
import type { OnTrouble } from '../../core/trouble.ts'

/**
 * A background task of a saga worker. It appears in `dure.health()` only while it has a permanent error, because the
 * worker already has an entry there for its job-claiming loop.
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
    if (this.health.state === 'failed') monitorOf(this.#context).workers.add(this)
    return delayMs
  }

  override succeeded(): void {
    super.succeeded()
    this.close()
  }
}
