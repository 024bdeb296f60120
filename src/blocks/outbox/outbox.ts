import type { EventLog } from '../../ports/event-log/event-log.ts'
import type { BlockContext } from '../core/block-context.ts'
import type { ClaimSession } from '../core/claim/claim-session.ts'
import type { Candidate } from '../election/elect.ts'
import { StoredEventLog } from '../topic/stored-log/stored-event-log.ts'
import { relay } from './relay.ts'
import { relayedLog } from './relayed-log.ts'

/**
 * The transactional outbox for topics in an external log, such as Kafka. A transaction appends its events to the store,
 * in its own commit, and the relay forwards them.
 */
export class Outbox {
  /** The external log, extended so that transactions can publish to it. */
  readonly log: EventLog
  readonly #context: BlockContext
  readonly #session: ClaimSession
  readonly #external: EventLog
  #relay: Candidate | undefined

  constructor(context: BlockContext, session: ClaimSession, external: EventLog) {
    this.#context = context
    this.#session = session
    this.#external = external
    this.log = relayedLog(external, new StoredEventLog(context.store))
  }

  /** Makes this process a candidate for the relay, which runs on one process at a time. Later calls do nothing. */
  startRelay(): void {
    const context = this.#context
    this.#relay ??= relay(context, this.#session, new StoredEventLog(context.store), this.#external)
  }

  async stopRelay(timeoutMs: number): Promise<void> {
    await this.#relay?.close({ timeoutMs })
  }
}
