import { DureError } from '../../foundation/errors.ts'
import type { EventPlace } from './event-log.ts'

/** The location of an appended event, or the reason why the log refuses it permanently. */
export type AppendOutcome = EventPlace | DureError

/**
 * Thrown by an event log without atomic appends when it has permanently rejected some events and appended all the
 * others.
 */
export class RefusedEventsError extends DureError {
  /** The outcome of each event, in the order in which the events were passed to `append`. */
  readonly outcomes: readonly AppendOutcome[]

  constructor(outcomes: readonly AppendOutcome[]) {
    const refusals = outcomes.filter((outcome) => outcome instanceof DureError)
    const message = `${refusals.length} of ${outcomes.length} events were refused: ${refusals[0]?.message}`
    super('invalid', message, { outcome: refusals.length === outcomes.length ? 'failed' : 'unknown' })
    this.outcomes = outcomes
  }
}
