import type { Connection, OpenStream } from '../connection/connection.ts'
import type { Connections } from '../connection/connections.ts'
import { classifyResult } from '../connection/grpc-status.ts'
import { decodeLeaseResponse, encodeKeepAlive } from '../wire/control-messages.ts'
import type { Grant } from './lease-grants.ts'

/** How many keep-alives are sent for a lease during one TTL. */
const KEEP_ALIVES_PER_TTL = 3
const KEEP_ALIVE_MS_MAX = 30_000
/** A keep-alive times out after the lease's TTL divided by this number. It is then sent to another etcd member. */
const RESPONSE_TIMEOUTS_PER_TTL = 8
const RESPONSE_TIMEOUT_MS_MAX = 2_000
const RECONNECT_DELAY_MS = 100

export interface KeptLease {
  /**
   * Checks right now whether the lease has expired, without relying on timers, which fire late after a process pause.
   */
  check(): void
  /** When the latest acknowledged keep-alive was sent. */
  renewedAtMs(): number
  /** Stops the keep-alives without revoking the lease. */
  stop(): void
  /** Sends one keep-alive now. Resolves to false if the lease has ended or may have expired. */
  renew(): Promise<boolean>
}

interface Entry {
  readonly id: number
  readonly ttlMs: number
  readonly lost: (reason: string) => void
  readonly renewals: { readonly afterMs: number; tell(isAlive: boolean): void }[]
  /** When the last acknowledged keep-alive was sent. The lease lives at least `ttlMs` from then. */
  livesFromMs: number
  /** The send times of the keep-alives in flight. Their responses arrive in this order. */
  sentAtMs: number[]
  timer: NodeJS.Timeout | undefined
}

/** Renews all leases of one store over a single stream. */
export class LeaseKeeper {
  readonly #connections: Connections
  readonly #entries = new Map<number, Entry>()
  #stream: OpenStream | undefined
  #connection: Connection | undefined
  #isConnecting = false
  #isClosed = false

  constructor(connections: Connections) {
    this.#connections = connections
  }

  /**
   * Starts to send keep-alives for a lease. Calls `lost` once, when the lease has ended or may have expired. If the
   * local clock and etcd's run at the same rate, `lost` is called before etcd expires the lease.
   */
  keep(grant: Grant, lost: (reason: string) => void): KeptLease {
    const { id, ttlMs, sentAtMs } = grant
    const entry: Entry = {
      id,
      ttlMs,
      lost,
      renewals: [],
      livesFromMs: sentAtMs,
      sentAtMs: [],
      timer: undefined,
    }
    this.#entries.set(id, entry)
    this.#schedule(entry)
    return {
      check: () => void this.#isExpired(entry),
      renewedAtMs: () => entry.livesFromMs,
      stop: () => this.#remove(entry),
      renew: () =>
        new Promise((resolve) => {
          if (this.#entries.get(id) !== entry) return resolve(false)
          entry.renewals.push({ afterMs: performance.now(), tell: resolve })
          this.#send(entry)
        }),
    }
  }

  close(): void {
    this.#isClosed = true
    for (const entry of [...this.#entries.values()]) this.#remove(entry)
    this.#stream?.close()
  }

  #remove(entry: Entry): void {
    if (this.#entries.get(entry.id) === entry) this.#entries.delete(entry.id)
    clearTimeout(entry.timer)
    for (const { tell } of entry.renewals.splice(0)) tell(false)
  }

  #schedule(entry: Entry): void {
    const nowMs = performance.now()
    const endsMs = entry.livesFromMs + entry.ttlMs
    const [sentAtMs] = entry.sentAtMs
    let nextMs = endsMs
    if (sentAtMs !== undefined)
      nextMs = sentAtMs + Math.min(entry.ttlMs / RESPONSE_TIMEOUTS_PER_TTL, RESPONSE_TIMEOUT_MS_MAX)
    // Schedule the next keep-alive, unless the stream is still connecting: a new stream starts by sending all
    // keep-alives that are due.
    else if (this.#stream !== undefined || !this.#isConnecting) nextMs = dueMs(entry)
    clearTimeout(entry.timer)
    entry.timer = setTimeout(() => this.#wake(entry), Math.max(1, Math.min(nextMs, endsMs) - nowMs))
  }

  #isExpired(entry: Entry): boolean {
    if (this.#entries.get(entry.id) !== entry) return true
    if (performance.now() < entry.livesFromMs + entry.ttlMs) return false
    this.#remove(entry)
    entry.lost(`no keep-alive was acknowledged within its ${entry.ttlMs} ms`)
    return true
  }

  #wake(entry: Entry): void {
    if (this.#isExpired(entry)) return
    if (entry.sentAtMs.length > 0 && this.#connection !== undefined) {
      // A keep-alive got no response in time, so this etcd member is stalled or has no leader. Switch to another
      // member.
      this.#connections.failOver(this.#connection)
      this.#restart()
    }
    this.#send(entry)
  }

  #send(entry: Entry): void {
    if (this.#stream === undefined) {
      this.#connect()
    } else {
      entry.sentAtMs.push(performance.now())
      this.#stream.send(encodeKeepAlive(entry.id))
    }
    this.#schedule(entry)
  }

  #connect(): void {
    if (this.#isConnecting || this.#isClosed) return
    this.#isConnecting = true
    this.#connections.connect().then(
      (connection) => {
        this.#isConnecting = false
        if (!this.#isClosed) this.#start(connection)
      },
      () => {
        setTimeout(() => {
          this.#isConnecting = false
          if (this.#entries.size > 0) this.#connect()
        }, RECONNECT_DELAY_MS)
      },
    )
  }

  #start(connection: Connection): void {
    const { token } = this.#connections
    this.#connection = connection
    const stream = connection.stream('/etcdserverpb.Lease/LeaseKeepAlive', token, {
      message: (message) => this.#onResponse(message),
      end: (ended) => {
        if (this.#stream !== stream) return
        this.#restart()
        if (this.#isClosed) return
        const isLogIn = classifyResult(ended) === 'log-in'
        if (!isLogIn) this.#connections.failOver(connection)
        const again = (): void => {
          setTimeout(() => {
            if (this.#stream === undefined && this.#entries.size > 0) this.#connect()
          }, RECONNECT_DELAY_MS)
        }
        if (isLogIn) this.#connections.logIn(connection, token).then(again, again)
        else again()
      },
    })
    this.#stream = stream
    // Renew the leases that are due, and those whose responses were lost with the previous stream.
    const nowMs = performance.now()
    for (const entry of this.#entries.values()) {
      if (nowMs >= dueMs(entry) || entry.renewals.length > 0) this.#send(entry)
      else this.#schedule(entry)
    }
  }

  #restart(): void {
    this.#stream?.close()
    this.#stream = undefined
    this.#connection = undefined
    for (const entry of this.#entries.values()) entry.sentAtMs.length = 0
  }

  #onResponse(message: Uint8Array): void {
    const { id, ttlSeconds } = decodeLeaseResponse(message)
    const entry = this.#entries.get(id)
    if (entry === undefined) return
    if (ttlSeconds === 0) {
      this.#remove(entry)
      return entry.lost('etcd no longer has it: it expired or was revoked')
    }
    const sentAtMs = entry.sentAtMs.shift()
    if (sentAtMs === undefined) return
    entry.livesFromMs = sentAtMs
    while (entry.renewals.length > 0 && entry.renewals[0]!.afterMs <= sentAtMs)
      entry.renewals.shift()!.tell(true)
    this.#schedule(entry)
  }
}

const dueMs = ({ livesFromMs, ttlMs }: Entry): number =>
  livesFromMs + Math.min(ttlMs / KEEP_ALIVES_PER_TTL, KEEP_ALIVE_MS_MAX)
