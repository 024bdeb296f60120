import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import type { BlockContext } from '../core/block-context.ts'
import { logOf } from '../core/monitor.ts'
import { isStopped, type RunRecord } from './storage/saga-rows.ts'

// Other workflow engines free an id when its run ends, so applications replace a run by ending it and starting it again.
// Here that start is a duplicate, and the new work would be dropped without a trace.

/** The run that each client has last asked to stop or cancel. A start in a transaction learns nothing from the store. */
const lastEnded = new WeakMap<KeyValueStore, string>()

export function noteEnded({ store }: BlockContext, saga: string, id: string): void {
  lastEnded.set(store, `${saga}/${id}`)
}

/** Call this for a start in a transaction, and for one that has found the `existing` run. */
export function warnIfReplacing(context: BlockContext, saga: string, id: string, existing?: RunRecord): void {
  const name = `${saga}/${id}`
  if (lastEnded.get(context.store) !== name && !(existing !== undefined && isStopped(existing))) return
  logOf(context).warnOnce(
    { event: 'start-ignored', where: `saga ${name}` },
    `saga ${name}: a start after a stop or a cancellation does not replace the run, because an id stays taken for keepMs: give the new run another id`,
    `start-ignored ${saga}`,
  )
}
