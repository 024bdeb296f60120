import type { EventLog } from './event-log.ts'

/**
 * An engine that stores topics outside the key-value store, as passed to `open({ events })`. Each engine has a factory
 * function; nothing is connected until `open()` is called.
 */
export interface EventEngine {
  /** The name shown in messages. It equals `guarantees.engine` of the engine's logs. */
  readonly name: string
  open(): Promise<EventLog & AsyncDisposable>
}
