import { described } from '../../../foundation/text/described.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import type { PendingCall } from '../execution/call-frame.ts'
import type { StepScheduler } from '../execution/step-scheduler.ts'
import { PATCH_PREFIX } from '../storage/saga-rows.ts'

interface Patch {
  calls: number
  /** The number of the first call that returns true, and its record once that is stored. */
  first?: { readonly call: number; readonly stored: Promise<unknown> }
}

/**
 * Implements `steps.patched`. Only the first call that returns true is recorded, with its number. In a loop, the
 * iterations that a run had passed before the change therefore stay false, and the later ones are true.
 */
export class Patches {
  readonly #scheduler: StepScheduler
  readonly #patches = new Map<string, Patch>()

  constructor(scheduler: StepScheduler) {
    this.#scheduler = scheduler
  }

  isPatched(name: string): Promise<boolean> {
    return this.#scheduler.calls.track(`${PATCH_PREFIX}${name}`, async (call) => {
      if (typeof name !== 'string' || name === '')
        refuseArgument(`the name of the patch is ${described(name)}`, 'pass a string that names the change')
      const patch = this.#patches.get(name) ?? this.#open(name, call)
      const number = ++patch.calls
      const { stopPoint, isReplayOnly } = this.#scheduler
      if (patch.first === undefined && stopPoint.isPassed && !stopPoint.isBeforeOpenStep && !isReplayOnly) {
        // The record is no part of the stop point, so the call can be removed once no run needs the old code.
        const fields = { end: { result: number }, endedAt: this.#scheduler.nowMs(), isAdded: true }
        patch.first = { call: number, stored: this.#scheduler.begin(call, undefined, fields) }
      }
      if (patch.first === undefined || number < patch.first.call) return false
      await patch.first.stored
      if (patch.first.call > 1 && this.#scheduler.isLive)
        this.#scheduler.calls.warnOnce(
          'patch-changed',
          name,
          `steps.patched has returned false and then true for ${name} in the run ${this.#scheduler.journal.claimed.id}. That is right in a loop. If two places must agree, as when a step is moved, call it once and keep its result`,
        )
      return true
    })
  }

  #open(name: string, call: PendingCall): Patch {
    const end = this.#scheduler.register(call)?.end as { readonly result: number } | undefined
    const patch: Patch = { calls: 0, first: end && { call: end.result, stored: Promise.resolve() } }
    this.#patches.set(name, patch)
    return patch
  }
}
