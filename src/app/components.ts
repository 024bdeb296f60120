import { startCollector } from '../blocks/blob/collect.ts'
import { CacheState } from '../blocks/cache/cache-state.ts'
import { awaitIdle } from '../blocks/core/await-idle.ts'
import type { BlockContext } from '../blocks/core/block-context.ts'
import { ClaimSession } from '../blocks/core/claim/claim-session.ts'
import { isTransient } from '../blocks/core/classify-error.ts'
import { awaitOwnShutdown, isInHandlerOf } from '../blocks/core/graceful-close.ts'
import { logOf, monitorOf } from '../blocks/core/monitor.ts'
import type { EventStoreCounts } from '../blocks/event-store/stream-writer.ts'
import { TakeBatcher } from '../blocks/limiter/take-batcher.ts'
import { Locks } from '../blocks/lock/lock.ts'
import { Outbox } from '../blocks/outbox/outbox.ts'
import { Reservations } from '../blocks/reservation/reservations.ts'
import { currentCall } from '../blocks/service/call-context.ts'
import { IncomingRequests } from '../blocks/service/incoming/incoming-requests.ts'
import { Service, type ServiceOptions } from '../blocks/service/service.ts'
import { RemoteConsumers } from '../blocks/topic/remote/remote-consumers.ts'
import { StoredEventLog } from '../blocks/topic/stored-log/stored-event-log.ts'
import type { TopicContext } from '../blocks/topic/topic-context.ts'
import { Transactions } from '../blocks/transaction/transact.ts'
import { checkResourceName } from '../foundation/resource-name.ts'
import type { EventLog } from '../ports/event-log/event-log.ts'
import { loadDriverPackage } from '../runtime/node/load-driver.ts'
import { fingerprintOf } from '../runtime/node/network/fingerprint.ts'
import { DatabaseFactory } from '../sql/database-factory.ts'
import { apiMismatch } from '../tracing/api-mismatch.ts'
import { flushSpans } from '../tracing/flush-spans.ts'
import { CLOSE_STEP_MS, CLOSE_TIMEOUT_MS, checkCloseOptions, type DureCloseOptions } from './close-options.ts'

/** The time that the outbox has to drain, even if handlers and calls have used up the timeout. */
const OUTBOX_MS_MIN = 500
/** How long a request may still wait for a result from another process, once the workers of this one have stopped. */
const REQUEST_WAIT_MS = 2_000

type ExternalLog = EventLog & AsyncDisposable

/**
 * Holds the long-lived objects of one `Dure` client, such as its session, locks and event log. It starts some of them
 * on first use, and closes them in the right order.
 */
export class Components {
  readonly context: BlockContext
  readonly session: ClaimSession
  /** The event log that stores the events of all topics. */
  readonly log: EventLog
  readonly transactions: Transactions
  readonly locks: Locks
  readonly takes: TakeBatcher
  readonly databases: DatabaseFactory
  readonly eventStoreCounts: EventStoreCounts = { snapshotsLeftOut: 0 }
  readonly caches = new Map<string, CacheState>()
  /** The client in whose store services register and are discovered. By default, this one. */
  readonly registry: Components
  readonly #externalLog: ExternalLog | undefined
  readonly #outbox: Outbox | undefined
  readonly #services = new Map<string, Service>()
  #reservations: Reservations | undefined
  #remoteConsumers: RemoteConsumers | undefined
  #isCollectingBlobs = false
  #closing: Promise<void> | undefined

  /**
   * If `externalLog` (such as Kafka) is given, topics are stored there instead of in the store. `close` closes it too.
   * The owner of `registry` closes it.
   */
  constructor(context: BlockContext, externalLog: ExternalLog | undefined, registry?: Components) {
    this.context = context
    this.registry = registry?.registry ?? this
    this.session = new ClaimSession(context)
    this.#externalLog = externalLog
    this.#outbox = externalLog && new Outbox(context, this.session, externalLog)
    this.log = this.#outbox?.log ?? new StoredEventLog(context.store)
    this.transactions = new Transactions(context, currentCall)
    this.locks = new Locks(context, this.session, currentCall)
    monitorOf(context).calls.isInRequest = () => currentCall() !== undefined && !this.locks.isHeldByCaller
    this.takes = new TakeBatcher(context)
    this.databases = new DatabaseFactory(context, this.session, {
      loadPackage: loadDriverPackage,
      lock: (name, run, options) => this.locks.run(name, run, options),
    })
    const mismatch = apiMismatch()
    if (mismatch)
      logOf(context).warn({ event: 'tracing-unavailable', where: 'tracing' }, `tracing: ${mismatch}`)
  }

  /**
   * Returns the dependencies of a topic. With an external log it also starts the outbox relay, which forwards committed
   * events to that log: every process that uses topics is a candidate to run the relay.
   */
  topicContext(): TopicContext {
    this.#outbox?.startRelay()
    return { ...this.context, log: this.log, session: this.session }
  }

  /**
   * Returns the dependencies of an event store. Its events always stay in the store, never in an external log, because
   * only the store gives a total order without gaps or duplicates.
   */
  eventStoreContext(): TopicContext {
    return { ...this.context, log: new StoredEventLog(this.context.store), session: this.session }
  }

  /**
   * Returns the `Service` with this name. Callers without options share one instance, including its circuit breakers.
   */
  service(name: string, options: ServiceOptions | undefined): Service {
    // The rows and the lease are the registry's, but this client logs for the service, reports its health and closes it.
    const {
      context: { store },
      session,
    } = this.registry
    const context = { ...this.context, store }
    const service = this.#services.getOrInsertComputed(name, () => new Service(context, session, name))
    return options === undefined ? service : new Service(context, session, name, options, service)
  }

  startBlobCollector(): void {
    if (!this.#isCollectingBlobs) startCollector(this.context)
    this.#isCollectingBlobs = true
  }

  cache(name: string): CacheState {
    checkResourceName('cache', name)
    if (!this.caches.has(name)) this.caches.set(name, new CacheState(this.context, name))
    return this.caches.get(name)!
  }

  get reservations(): Reservations {
    this.#reservations ??= new Reservations(this.context, this.session, (name) =>
      this.service(name, undefined),
    )
    return this.#reservations
  }

  get remoteConsumers(): RemoteConsumers {
    this.#remoteConsumers ??= new RemoteConsumers(this.topicContext())
    return this.#remoteConsumers
  }

  /**
   * Creates the object that an HTTP middleware uses to apply the deadlines and idempotency keys of incoming requests.
   */
  incomingRequests(): IncomingRequests {
    return new IncomingRequests(this.context, this.session, fingerprintOf)
  }

  /** Whether the caller is a handler or a lock's function for which `close` would wait. */
  get isCallerAwaited(): boolean {
    return isInHandlerOf(this.context) || this.locks.isHeldByCaller
  }

  async close(options: DureCloseOptions | undefined): Promise<void> {
    checkCloseOptions(options)
    const { timeoutMs, whenIdle } = options ?? {}
    if (!whenIdle && timeoutMs === undefined && this.isCallerAwaited)
      return awaitOwnShutdown(this.context, this.#shutDown(undefined), () => this.isCallerAwaited)
    if (!whenIdle) return this.#shutDown(timeoutMs === undefined ? undefined : { timeoutMs })
    const { clock } = this.context.runtime
    const limitMs = timeoutMs ?? Number.POSITIVE_INFINITY
    const endMs = clock.monotonicMs() + limitMs
    // Stop claiming work before the time is up, so that the last handlers can finish.
    const lastMs = Math.min(CLOSE_STEP_MS, limitMs / 2)
    const isIdle = await awaitIdle(this.context, limitMs - lastMs)
    // Work that is left over is normal, but a call that could not reach the store must not look successful.
    const [check] = await Promise.allSettled(
      isIdle ? [] : [this.context.store.cursor({ timeoutMs: CLOSE_STEP_MS })],
    )
    const leftMs = Math.max(1, Math.ceil(endMs - clock.monotonicMs()))
    await this.#shutDown(timeoutMs === undefined ? undefined : { timeoutMs: leftMs })
    if (check?.status === 'rejected' && isTransient(check.reason)) throw check.reason
  }

  /** A call without a timeout, such as that of `await using`, must not cut short the time that an earlier call has given. */
  #shutDown(options: { readonly timeoutMs: number } | undefined): Promise<void> {
    if (options !== undefined || this.#closing === undefined) this.#closing = this.#closeInOrder(options)
    return this.#closing
  }

  async #closeInOrder(options: { readonly timeoutMs: number } | undefined): Promise<void> {
    const { timeoutMs = CLOSE_TIMEOUT_MS } = options ?? {}
    const { clock } = this.context.runtime
    const startMs = clock.monotonicMs()
    const idleTimeoutMs = options === undefined ? CLOSE_STEP_MS : undefined
    if (timeoutMs > 0)
      await Promise.all(
        [...monitorOf(this.context).closables].map((worker) => worker.close({ timeoutMs }, idleTimeoutMs)),
      )
    // This follows the workers, whose handlers may start calls.
    await this.awaitCalls(startMs + timeoutMs - clock.monotonicMs(), timeoutMs)
    if (this.caches.size > 0) await Promise.all([...this.caches.values()].map((cache) => cache.close()))
    // Give the store a minimum time to close, even if closing the workers has used up `timeoutMs`. The store needs that
    // time to release this process's lease.
    const leftMs = (minMs = CLOSE_STEP_MS): number =>
      Math.max(Math.ceil(timeoutMs - (clock.monotonicMs() - startMs)), Math.min(timeoutMs, minMs))
    // The next two steps write to the store, so they must finish before the store is closed.
    await this.#outbox?.stopRelay(leftMs(OUTBOX_MS_MIN))
    if (timeoutMs > 0) await this.databases.flush(options === undefined ? CLOSE_STEP_MS : leftMs())
    await this.context.store.close(options?.timeoutMs === undefined ? options : { timeoutMs: leftMs() })
    // Closing the reservations stops the timers of their background worker. It is not awaited: the store is closed, so
    // the worker has lost its claims and its running steps cannot commit.
    void this.#reservations?.close()
    await this.#externalLog?.[Symbol.asyncDispose]()
    await flushSpans(this.context.runtime, options?.timeoutMs)
  }

  /** The step of `close` that waits for the calls in flight, for the `leftMs` that remain of `timeoutMs`. */
  async awaitCalls(leftMs: number, timeoutMs: number): Promise<void> {
    const { calls, log } = monitorOf(this.context)
    if (calls.state === 'closed') return
    calls.state = 'draining'
    const { runtime } = this.context
    const waitsEnd = calls.isEmpty ? undefined : runtime.timer(REQUEST_WAIT_MS, () => calls.endWaits())
    const left = await calls.drain(runtime, leftMs)
    waitsEnd?.cancel()
    calls.state = 'closed'
    if (left.length === 0 || timeoutMs === 0) return
    const names = left.map(([name, count]) => `${count} of ${name}`).join(', ')
    log.warn(
      { event: 'close-timed-out', where: 'close' },
      `close: calls were still in flight after ${timeoutMs} ms, and lose their store and their locks: ${names}. Pass a longer timeoutMs`,
    )
  }
}
