import { text } from '../../../foundation/bytes.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import { never } from '../execution/in-flight.ts'
import type { StepScheduler } from '../execution/step-scheduler.ts'
import { DATA_BYTES_MAX } from '../storage/saga-rows.ts'

/** The outcome of a saga function that has called `steps.continueAsNew`, in place of a return value. */
export interface Continuation {
  /** The encoded input with which the saga restarts. */
  readonly nextInput: Uint8Array
  /** Stands in for the function's result when the `replayEachStep` test option checks that two runs agree. */
  readonly result: unknown
}

/**
 * Implements `steps.continueAsNew`. It ends the run as a `return` does, so steps that are running finish first.
 * `onContinue` is called even if the function has returned without awaiting the call.
 */
export function continueAsNew(
  scheduler: StepScheduler,
  encodeInput: () => Promise<Uint8Array>,
  onContinue: (continuation: Continuation) => void,
): Promise<never> {
  return scheduler.calls.track('continueAsNew', async (call) => {
    const { handler, branch, lock } = call.frame
    const inside = handler
      ? `the step ${handler.step}`
      : branch
        ? `the race ${branch.race.name}`
        : lock && 'dure.lock'
    if (inside)
      refuseArgument(`steps.continueAsNew was called inside ${inside}`, 'call it after that has returned')
    scheduler.calls.throwIfInterrupted(call)
    const [encoded] = await scheduler.inFlight.track(() => Promise.allSettled([encodeInput()]))
    if (encoded.status === 'rejected') throw encoded.reason
    warnIfNearLimit(scheduler, encoded.value)
    onContinue({ nextInput: encoded.value, result: { continueAsNew: JSON.parse(text(encoded.value)) } })
    scheduler.inFlight.returned(undefined)
    return never()
  })
}

/** An input that carries a history grows with each generation. */
function warnIfNearLimit({ calls, journal }: StepScheduler, { length }: Uint8Array): void {
  if (length < DATA_BYTES_MAX / 2) return
  calls.warnOnce(
    'saga-near-limit',
    'continueAsNew',
    `the run ${journal.claimed.id} continues with an input of ${length} bytes, and fails at ${DATA_BYTES_MAX}: store the data elsewhere, and pass a reference to it`,
  )
}
