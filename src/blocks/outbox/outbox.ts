import { type Backoff, backoffMs } from '../../foundation/backoff.ts'
import { detached } from '../../foundation/detached.ts'
import { counted } from '../../foundation/text/counted.ts'
import type { EventLog, LogPosition } from '../../ports/event-log/event-log.ts'
import { type BlockContext, housekeepingTimers, pause } from '../core/block-context.ts'
import type { ClaimSession } from '../core/claim/claim-session.ts'
import { hasCode } from '../core/classify-error.ts'
import { logOf, monitorOf } from '../core/monitor.ts'
import { outboxTopicNames } from '../topic/outbox-dead-letters.ts'
import { StoredEventLog } from '../topic/stored-log/stored-event-log.ts'
import { type Backlog, backlogOf } from './backlog.ts'
import { RelayCandidate } from './relay-candidate.ts'
import { relayedLog } from './relayed-log.ts'

const WHERE = 'outbox'
const DRAIN_POLL: Backoff = { firstMs: 5, maxMs: 50 }
/** `dure.health()` warns of events that have waited for this long. The shipped alert has the same threshold. */
const OVERDUE_MS = 60_000
const CHECK_MS = 30_000
/** A closing leader starts no batch this long before its deadline, because it could not record it. */
const RECORD_MS = 500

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
  /** The topics to which transactions of this process have published. */
  readonly #topics = new Set<string>()
  #relay: RelayCandidate | undefined
  #warning: string | undefined

  constructor(context: BlockContext, session: ClaimSession, external: EventLog) {
    this.#context = context
    this.#session = session
    this.#external = external
    const log = relayedLog(external, new StoredEventLog(context.store), (topic) => this.#topics.add(topic))
    this.log = {
      ...log,
      read: (topic, options) =>
        log.read(topic, {
          ...options,
          onStall: (description) =>
            logOf(context).warn({ event: 'events-withheld', where: `topic ${topic}` }, description),
        }),
    }
  }

  /** Makes this process a candidate for the relay. Later calls do nothing. */
  startRelay(): void {
    if (this.#relay !== undefined) return
    const relay = detached(() => new RelayCandidate(this.#context, this.#session, this.#external))
    this.#relay = relay
    const { workers, idleProbes } = monitorOf(this.#context)
    const warning = (): object | undefined => (this.#warning ? { warning: this.#warning } : undefined)
    const worker = {
      get health() {
        return { ...relay.health, ...warning() }
      },
    }
    const probe = { where: WHERE, ifIdle: () => this.#ifIdle() }
    workers.add(worker)
    idleProbes.add(probe)
    relay.signal.addEventListener('abort', () => {
      workers.delete(worker)
      idleProbes.delete(probe)
    })
    void detached(() => this.#checkBacklog(relay))
  }

  /** Waits until any relay has forwarded the events of this process, or logs what is left, and then resigns. */
  async stopRelay(timeoutMs: number): Promise<void> {
    const relay = this.#relay
    if (relay === undefined) return
    const deadline = new AbortController()
    const { runtime } = this.#context
    const stopLeading = (): void => void (relay.isLeading && relay.close(deadline.signal))
    const timers = [
      runtime.timer(timeoutMs - Math.min(timeoutMs / 4, RECORD_MS), stopLeading),
      runtime.timer(timeoutMs, () => deadline.abort()),
    ]
    // A process that has withdrawn from the relay may not read the outbox either.
    if (!relay.signal.aborted)
      await Promise.all([...this.#topics].map((topic) => this.#drain(topic, deadline.signal)))
    await relay.close(deadline.signal)
    for (const timer of timers) timer.cancel()
  }

  async #drain(topic: string, signal: AbortSignal): Promise<void> {
    const { store, runtime } = this.#context
    let backlog: Backlog | undefined
    let err: unknown
    for (let polls = 0; !signal.aborted; polls++) {
      try {
        // The end is read once, because other processes keep publishing.
        backlog = await backlogOf(store, topic, { signal }, backlog?.end)
        if (backlog.events === 0) return
      } catch (error) {
        if (hasCode(error, 'forbidden')) return
        if (!signal.aborted) err = error
        if (hasCode(error, 'closed')) break
      }
      await pause(runtime, backoffMs(DRAIN_POLL, polls), signal)
    }
    const events = backlog?.events
    const left = events === undefined ? 'could not check for events' : `leaves ${counted(events, 'event')}`
    logOf(this.#context).warn(
      { event: 'outbox-not-drained', where: WHERE, topic, events, err },
      `${WHERE}: close ${left} of topic ${topic} in the outbox, for the next process that opens a topic to send`,
    )
  }

  /** See `IdleProbe`. An event in the outbox may become work for a consumer in this process. */
  async #ifIdle(): Promise<string | undefined> {
    const ends: LogPosition[] = []
    for (const topic of this.#topics) {
      const { events, end } = await backlogOf(this.#context.store, topic, {})
      if (events > 0) return undefined
      ends.push(end)
    }
    return ends.join()
  }

  /** Keeps the warning of `dure.health()` current. The leader checks all topics, and other processes their own. */
  async #checkBacklog(relay: RelayCandidate): Promise<void> {
    const { store, runtime } = this.#context
    const { signal } = relay
    const check = async (): Promise<void> => {
      const overdue: string[] = []
      for await (const topic of relay.isLeading ? outboxTopicNames(store, { signal }) : this.#topics) {
        const { events, oldestAtMs } = await backlogOf(store, topic, { signal })
        const ageMs = oldestAtMs === undefined ? 0 : runtime.clock.wallMs() - oldestAtMs
        if (ageMs >= OVERDUE_MS)
          overdue.push(
            `${counted(events, 'event')} of topic ${topic} for up to ${Math.round(ageMs / 1_000)} s`,
          )
      }
      this.#warning = overdue.length === 0 ? undefined : `not relayed: ${overdue.join(', ')}`
    }
    while (!signal.aborted) {
      await pause(housekeepingTimers(runtime, CHECK_MS), CHECK_MS, signal)
      // The health check and the relay report a store that cannot be read. The previous warning stays until then.
      if (!signal.aborted) await check().catch(() => undefined)
    }
  }
}
