import { compareBytes, prefixEnd } from '../../foundation/bytes.ts'
import type { KeyRange } from '../../ports/key-value/key-value-store.ts'
import { Call } from '../core/call.ts'
import type { Connections } from './connections.ts'
import { FailureWarning } from './failure-warning.ts'
import { Listener } from './listener.ts'
import { REGISTRATION_TTL_MS, STAGED_NOTIFICATION } from './schema/clients.ts'

const CALL_MS = 5_000
const RETRY_MS = 1_000
const RENEWAL_MS = REGISTRATION_TTL_MS / 3
/** A range stays registered this long after its last watch, because blocks often watch the same range again. */
const LINGER_MS = 5_000
/** The number of key segments, each ending in a zero byte, by which the server indexes ranges. */
const PREFIX_SEGMENTS = 2

/** A range with watches, which share one registration on the server. */
export interface WatchedRange {
  readonly id: number
  readonly range: KeyRange
  watchCount: number
  unwatchedAtMs: number
  /** Whether a watch has had to wait. Other ranges need no notifications. */
  isWanted: boolean
  /** Whether commits in the range are notified. */
  isRegistered: boolean
}

export interface RegistrationEvents {
  /** The range may have changes that earlier reads did not see. */
  readonly onHint: (watched: WatchedRange) => void
  /** A transaction that called `add_job` has committed. */
  readonly onStaged: () => void
  /** No range is registered any longer. */
  readonly onLost: () => void
}

/** Tells the server which ranges this store watches, and receives the notifications for them. */
export class Registrations {
  readonly #connections: Connections
  readonly #events: RegistrationEvents
  readonly #listener: Listener
  readonly #warning: FailureWarning
  readonly #byBounds = new Map<string, WatchedRange>()
  readonly #byId = new Map<number, WatchedRange>()
  /** The ids that may have a row on the server. */
  readonly #sent = new Set<number>()
  #lastId = 0
  /** Counts the changes of the listener's state. A registration is valid only for the state in which it was sent. */
  #generation = 0
  #isSending = false
  #retryAtMs = 0
  #renewAtMs = 0
  #isClosed = false

  constructor(connections: Connections, events: RegistrationEvents) {
    this.#connections = connections
    this.#events = events
    this.#warning = new FailureWarning(
      connections,
      'this client cannot register for notifications, so its watches and workers poll the server',
    )
    this.#listener = new Listener(connections, {
      onNotification: (payload) => {
        if (payload === STAGED_NOTIFICATION) return events.onStaged()
        const watched = this.#byId.get(Number(payload))
        if (watched !== undefined) events.onHint(watched)
      },
      onChange: () => {
        this.#generation++
        this.#retryAtMs = 0
        for (const watched of this.ranges) watched.isRegistered = false
        if (this.#listener.isListening) void this.#send()
        else events.onLost()
      },
    })
  }

  get ranges(): Iterable<WatchedRange> {
    return this.#byId.values()
  }

  acquire(range: KeyRange): WatchedRange {
    const bounds = boundsOf(range)
    let watched = this.#byBounds.get(bounds)
    if (watched === undefined) {
      const id = ++this.#lastId
      watched = { id, range, watchCount: 0, unwatchedAtMs: 0, isWanted: false, isRegistered: false }
      this.#byBounds.set(bounds, watched)
      this.#byId.set(id, watched)
    }
    watched.watchCount++
    return watched
  }

  release(watched: WatchedRange): void {
    watched.unwatchedAtMs = performance.now()
    if (--watched.watchCount === 0 && !watched.isRegistered) this.#forget(watched)
  }

  /** Requests notifications for the range. Call it periodically until the range is registered. */
  register(watched: WatchedRange): void {
    watched.isWanted = true
    if (this.#listener.isListening) void this.#send()
    else void this.#listener.connect()
  }

  /** Removes the ranges that are no longer watched, and renews the others when that is due. */
  maintain(): void {
    const beforeMs = performance.now() - LINGER_MS
    for (const watched of this.ranges)
      if (watched.watchCount === 0 && watched.unwatchedAtMs < beforeMs) this.#forget(watched)
    void this.#send()
  }

  /** Checks that notifications still arrive. */
  verify(): void {
    void this.#listener.verify()
  }

  async close(timeoutMs: number): Promise<void> {
    this.#isClosed = true
    const text = `delete from ${this.#connections.schema}.watcher where channel = $1`
    const values = [this.#listener.channel]
    // Rows that cannot be deleted expire.
    await Promise.allSettled([
      new Call(timeoutMs).waitForShared(this.#listener.close()),
      this.#sent.size > 0 && this.#connections.query(new Call(timeoutMs), { text, values }),
    ])
  }

  #forget({ id, range }: WatchedRange): void {
    this.#byId.delete(id)
    this.#byBounds.delete(boundsOf(range))
  }

  async #send(): Promise<void> {
    if (this.#isSending || performance.now() < this.#retryAtMs) return
    this.#isSending = true
    // Watches that start together are registered in one statement.
    await undefined
    while (this.#listener.isListening && !this.#isClosed && (await this.#sendChanges()));
    this.#isSending = false
  }

  /** Returns whether it has changed something. */
  async #sendChanges(): Promise<boolean> {
    const generation = this.#generation
    const isRenewal = performance.now() >= this.#renewAtMs
    const added = [...this.ranges].filter(
      ({ isWanted, isRegistered }) => isWanted && (isRenewal || !isRegistered),
    )
    const removed = [...this.#sent].filter((id) => !this.#byId.has(id))
    if (added.length === 0 && removed.length === 0) return false
    for (const { id } of added) this.#sent.add(id)
    const rows = added.map(({ id, range }) => [id, ...[prefixOf(range), range.from, range.to].map(base64)])
    const text = `select ${this.#connections.schema}.register_ranges($1, $2, $3, $4) as is_done`
    const values = [this.#listener.channel, JSON.stringify(rows), JSON.stringify(removed), isRenewal]
    const [result] = await this.#connections
      .query(new Call(CALL_MS), { text, values })
      .catch((error: unknown) => {
        if (!this.#isClosed) this.#warning.failed(error)
        return []
      })
    if (result?.is_done !== true) {
      this.#retryAtMs = performance.now() + RETRY_MS
      return false
    }
    this.#warning.succeeded()
    for (const id of removed) this.#sent.delete(id)
    if (isRenewal) this.#renewAtMs = performance.now() + RENEWAL_MS
    if (generation !== this.#generation) return true
    for (const watched of added.filter(({ isRegistered }) => !isRegistered)) {
      watched.isRegistered = true
      // Commits before the registration were not notified.
      this.#events.onHint(watched)
    }
    return true
  }
}

/** The longest run of up to two whole segments with which all keys of the range start. */
function prefixOf({ from, to }: KeyRange): Uint8Array {
  let length = 0
  for (let segment = 0; segment < PREFIX_SEGMENTS && to !== undefined; segment++) {
    const end = from.indexOf(0, length) + 1
    if (end === 0 || compareBytes(to, prefixEnd(from.subarray(0, end))!) > 0) break
    length = end
  }
  return from.subarray(0, length)
}

const base64 = (bytes: Uint8Array | undefined): string | null =>
  bytes === undefined ? null : Buffer.from(bytes).toString('base64')

const boundsOf = ({ from, to }: KeyRange): string => JSON.stringify([base64(from), base64(to)])
