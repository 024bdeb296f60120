import { codeOf } from '../../foundation/error-details.ts'
import type { LogEvent } from '../../ports/event-log/event-log.ts'
import { errorText } from '../core/error-text.ts'

/** PostgreSQL's codes for a character that `text` or `jsonb` cannot store. */
const UNSTORABLE_CHARACTER: readonly unknown[] = ['22021', '22P05']

/** Whether an error has PostgreSQL's class for integrity constraint violations. */
export const violatesConstraint = (error: unknown): boolean => /^23\w{3}$/.test(String(codeOf(error)))

/** An event could not be decoded or handled, although the store and the target work. `cause` is the thrown value. */
export class EventFailure extends Error {
  readonly event: LogEvent
  /** Whether this program could not decode the event, so that the handler did not run. */
  readonly isUnreadable: boolean

  constructor(event: LogEvent, cause: unknown, isUnreadable: boolean) {
    super(`cannot handle event ${event.id} with key ${JSON.stringify(event.key)}`, { cause })
    this.event = event
    this.isUnreadable = isUnreadable
  }

  /** Names the event, the error and the repair. */
  get report(): string {
    return `${this.message}: ${errorText(this.cause)}. To continue, deploy ${this.#repair}; the version can stay`
  }

  get #repair(): string {
    if (this.isUnreadable) return 'a schema or an upcast that accepts this event'
    if (UNSTORABLE_CHARACTER.includes(codeOf(this.cause)))
      return "a handle that removes the characters that PostgreSQL cannot store, such as NUL: text.replaceAll('\\0', '')"
    return 'a handle that accepts or ignores this event'
  }
}
