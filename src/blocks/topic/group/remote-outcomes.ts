import { DureError } from '../../../foundation/errors.ts'

// How the handler of the member that acts for remote consumers ends when no consumer has responded.

/** The event has reached no consumer, so no handler has run. It is offered again after `delayMs`. */
export class NotDelivered extends Error {
  readonly delayMs: number
  readonly #mayBeAcked: boolean

  /** `mayBeAcked` is set if its delivery row is gone, which may also follow an ack that this member has missed. */
  constructor(delayMs: number, { mayBeAcked = false } = {}) {
    super('the event has reached no remote consumer')
    this.delayMs = delayMs
    this.#mayBeAcked = mayBeAcked
  }

  /** Unlike `instanceof`, this does not throw for a revoked proxy. */
  static is(error: unknown): error is NotDelivered {
    return typeof error === 'object' && error !== null && #mayBeAcked in error
  }

  static mayBeAcked(error: unknown): boolean {
    return NotDelivered.is(error) && error.#mayBeAcked
  }
}

const expiries = new WeakSet<object>()

/** The consumer has probably crashed. The code `lease-lost` makes the group check whether the event is done before it retries. */
export function expiredDelivery(): DureError {
  const error = new DureError(
    'lease-lost',
    'the remote consumer sent no ack, fail or heartbeat within its lease',
  )
  expiries.add(error)
  return error
}

export const isExpiredDelivery = (error: unknown): boolean => expiries.has(error as object)
