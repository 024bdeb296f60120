import { randomUUID } from 'node:crypto'
import { Call } from '../../core/call.ts'
import type { Connections } from '../connections.ts'
import { ASYNCHRONOUS_COMMIT } from '../schema/clients.ts'
import { QUEUE_USAGE_MAX, tryNotifySql } from '../schema/notifications.ts'
import { ListeningSession } from './listening-session.ts'
import { readQueueUsage } from './notification-queue.ts'

const CALL_MS = 5_000
const RECONNECT_MS = 1_000
/**
 * The delay before reconnecting when a connection pooler blocks notifications. It is worth retrying, because a failover
 * may lead to a server without a pooler.
 */
const POOLED_RECONNECT_MS = 300_000
const SESSION_CHECKS = 6
const PROBE = 'probe'

type Client = Awaited<ReturnType<Connections['connect']>>

export interface ListenerEvents {
  readonly onNotification: (payload: string) => void
  /** Called when the listener starts or stops receiving notifications, that is, when `isListening` changes. */
  readonly onChange: () => void
}

/** The one connection on which a store receives notifications, on a channel of its own. */
export class Listener {
  readonly channel: string
  readonly #connections: Connections
  readonly #events: ListenerEvents
  #client: Client | undefined
  #isBusy = false
  #connectAtMs = 0
  #onProbe: (() => void) | undefined
  #isClosed = false

  constructor(connections: Connections, events: ListenerEvents) {
    this.#connections = connections
    this.#events = events
    this.channel = newChannel(connections.sharedBy)
  }

  get isListening(): boolean {
    return this.#client !== undefined
  }

  /** Starts to listen for notifications. Does nothing if already listening, or if an attempt has failed recently. */
  async connect(): Promise<void> {
    if (this.isListening || this.#isBusy || this.#isClosed || performance.now() < this.#connectAtMs) return
    this.#isBusy = true
    let client: Client | undefined
    let retryInMs = RECONNECT_MS
    try {
      // No notification would be sent, and LISTEN would first read all that are in the queue.
      if ((await readQueueUsage(this.#connections, new Call(CALL_MS))) >= QUEUE_USAGE_MAX) return
      const opened = (client = await this.#connections.connect(new Call(CALL_MS), { mayShare: true }))
      let hasEnded = false
      opened.once('end', () => {
        hasEnded = true
        this.#drop(opened)
      })
      opened.on('notification', ({ channel, payload = '' }) => {
        if (channel !== this.channel) return
        if (payload === PROBE) this.#onProbe?.()
        else this.#events.onNotification(payload)
      })
      if (!(await this.#listen(opened))) retryInMs = POOLED_RECONNECT_MS
      else if ((await this.#probe()) && !this.#isClosed && !hasEnded) this.#client = opened
    } catch {
      // Ignore the failure to listen. Watches poll until a later attempt succeeds, and their reads report any problem
      // with the server.
    } finally {
      this.#connectAtMs = performance.now() + retryInMs
      this.#isBusy = false
    }
    if (this.isListening) this.#events.onChange()
    else void end(client)
  }

  /** Drops the connection if notifications no longer arrive on it, for example because it leads to a former primary. */
  async verify(): Promise<void> {
    const client = this.#client
    if (client === undefined || this.#isBusy) return
    this.#isBusy = true
    // Send a test notification, and drop the listening connection if it does not arrive or cannot be sent.
    if (!(await this.#probe().catch(() => false))) this.#drop(client)
    this.#isBusy = false
  }

  async close(): Promise<void> {
    this.#isClosed = true
    const client = this.#client
    this.#client = undefined
    await end(client)
  }

  /** Returns false if a connection pooler blocks notifications. */
  #listen(client: Client): Promise<boolean> {
    const check = (): Promise<boolean> => this.#hasOwnSession(new Call(CALL_MS), client)
    return within(new Call(CALL_MS), ListeningSession.of(client).listen(this.channel, check))
  }

  #drop(client: Client): void {
    if (this.#client !== client) return
    this.#client = undefined
    void end(client)
    this.#events.onChange()
  }

  /**
   * Sends a test notification through the connection pool, and returns whether the listening connection receives it.
   */
  async #probe(): Promise<boolean> {
    const call = new Call(CALL_MS)
    const arrived = new Promise<void>((resolve) => (this.#onProbe = resolve))
    const text = `select ${tryNotifySql('$1', '$2')} is not null as is_sent, ${ASYNCHRONOUS_COMMIT}`
    const [row] = await this.#connections.query(call, { text, values: [this.channel, PROBE] })
    if (row!.is_sent !== true) return false
    return (await call.waitForShared(arrived)) !== undefined
  }

  /**
   * Whether this connection has a server session to itself, which must be checked before LISTEN. A connection pooler in
   * transaction mode would leave the LISTEN on a session that serves other clients, where it cannot be undone.
   */
  async #hasOwnSession(call: Call, client: Client): Promise<boolean> {
    const marked = `select pg_backend_pid() as pid, '${this.channel}'`
    const pidNow = async (): Promise<number> =>
      Number((await within(call, client.query(marked))).rows[0]!.pid)
    const pid = await pidNow()
    // A connection pooler announces a made-up backend process id to its clients, so if the announced id equals
    // `pg_backend_pid()`, the connection is direct.
    if (pid === (client as { readonly processID?: number }).processID) return true
    // The connection goes through a pooler, which is acceptable only in session mode. Detect that mode by checking
    // several times that our backend process stays the same and runs no other client's statements.
    const text = 'select from pg_stat_activity where pid = $1 and query = $2'
    for (let check = 0; check < SESSION_CHECKS; check++) {
      const untouched = await this.#connections.query(call, { text, values: [pid, marked] })
      if (untouched.length === 0 || (await pidNow()) !== pid) return false
    }
    return true
  }
}

const sharedNames = new WeakMap<object, string>()
const randomHex = (): string => randomUUID().replaceAll('-', '')
const newSessionName = (): string => `dure_${randomHex()}`

/** A channel starts with the name of its session; see `listenerLockSql`. PostgreSQL allows 63 bytes. */
const newChannel = (sharedBy: object | undefined): string =>
  sharedBy === undefined
    ? newSessionName()
    : sharedNames.getOrInsertComputed(sharedBy, newSessionName) + randomHex().slice(-24)

async function within<Value>(call: Call, pending: Promise<Value>): Promise<Value> {
  const ended = await call.waitForShared(pending)
  if (ended === undefined) throw call.timeoutError()
  if ('error' in ended) throw ended.error
  return ended.value
}

const end = (client: Client | undefined): Promise<void> | undefined =>
  client && ListeningSession.of(client).end()
