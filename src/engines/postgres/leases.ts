import type { CallOptions } from '../../ports/key-value/key-value-store.ts'
import type { FencingToken, Lease, LeaseOptions } from '../../ports/key-value/lease.ts'
import { outsideTrace } from '../../tracing/own-io.ts'
import { aborted, Call, type Calls } from '../core/call.ts'
import { HeldLease } from '../core/held-lease.ts'
import type { Connections } from './connections.ts'
import { ofFormat } from './schema/format.ts'
import type { Writes } from './write/writes.ts'

const RELEASE_MS = 5_000
/** How many keep-alives are sent for a lease during one TTL. */
const KEEP_ALIVES_PER_TTL = 3
const POOLER_ADVICE =
  "Dure connects through a pooler, where keep-alives wait while transactions hold all server connections. Workers then lose their jobs, which run again. Keep the total concurrency of handlers that hold a transaction below the pool's size (default_pool_size in PgBouncer), or give Dure a direct URL or a pool of its own"

interface Kept {
  /** When the last acknowledged keep-alive was sent. The lease is valid for `ttlMs` from then. */
  fromMs: number
  readonly timer: NodeJS.Timeout
  /** The timer that marks the lease as lost when its TTL runs out, even if a keep-alive is still in flight. */
  end: NodeJS.Timeout | undefined
}

/** The leases that one store holds: each is a row that expires by the server's clock. */
export class Leases {
  readonly #connections: Connections
  readonly #calls: Calls
  readonly #writes: Writes
  readonly #held = new Map<HeldLease, Kept>()
  readonly #toKeep = new Set<HeldLease>()
  #isKeeping = false
  /** The number of keep-alives that were sent since the last response to one. */
  #unansweredCount = 0
  #hasWarned = false

  constructor(connections: Connections, calls: Calls, writes: Writes) {
    this.#connections = connections
    this.#calls = calls
    this.#writes = writes
  }

  get isHoldingAny(): boolean {
    return this.#held.size > 0
  }

  /** Whether this store granted the lease, which may since have ended. */
  isOwn = (lease: Lease): boolean => lease instanceof HeldLease && lease.owner === this

  async grant({ ttlMs, signal, timeoutMs }: LeaseOptions): Promise<Lease> {
    const { schema, hasFormatSql } = this.#connections
    const text = `select ${schema}.${ofFormat('grant_lease')}($1 * interval '1 millisecond') as id where ${hasFormatSql}`
    let sentMs = 0
    const id = await this.#calls.run({ signal, timeoutMs }, async (call) => {
      sentMs = performance.now()
      const [row] = await this.#connections.query(call, { text, values: [ttlMs] })
      return Number(row!.id)
    })
    const lease = this.#hold(id, ttlMs, { signal, sentMs })
    if (signal?.aborted) {
      void lease.release({ timeoutMs: RELEASE_MS }).catch(() => undefined)
      throw aborted(signal)
    }
    return lease
  }

  /**
   * Marks all leases of the store as lost, which aborts their signals, and deletes their rows. Rows that are not
   * deleted within `timeoutMs` expire.
   */
  async close(timeoutMs: number): Promise<void> {
    await Promise.allSettled(
      this.loseAll('the store was closed').map((id) => this.#end(id, new Call(timeoutMs))),
    )
  }

  /** Marks all leases as lost, and returns their ids. */
  loseAll(reason: string): number[] {
    const held = [...this.#held.keys()]
    for (const lease of held) this.#lose(lease, reason)
    return held.map(({ engineId }) => engineId)
  }

  #hold(
    id: number,
    ttlMs: number,
    { signal, sentMs }: { readonly signal: AbortSignal | undefined; readonly sentMs: number },
  ): HeldLease {
    // Errors are ignored: a lease that cannot be released expires after its TTL.
    const release = (): void => void lease.release({ timeoutMs: RELEASE_MS }).catch(() => undefined)
    const lease = new HeldLease({
      owner: this,
      id: String(id),
      engineId: id,
      token: id as FencingToken,
      ttlMs,
      check: () => this.#loseIfExpired(lease),
      renewedAtMs: (): number | undefined => this.#held.get(lease)?.fromMs,
      revoke: async (options: CallOptions | undefined) => {
        signal?.removeEventListener('abort', release)
        this.#drop(lease)
        if (!this.#calls.isClosed) await this.#calls.run(options, (call) => this.#end(id, call))
      },
    })
    const timer = setInterval(() => this.#keep(lease), ttlMs / KEEP_ALIVES_PER_TTL)
    this.#held.set(lease, { fromMs: sentMs, timer, end: undefined })
    this.#watchEnd(lease)
    signal?.addEventListener('abort', release, { once: true })
    return lease
  }

  #keep(lease: HeldLease): void {
    if (this.#loseIfExpired(lease)) return
    this.#toKeep.add(lease)
    if (!this.#isKeeping) void outsideTrace(() => this.#keepAll())
  }

  /** Renews in one statement all leases that became due while the previous statement was in flight. */
  async #keepAll(): Promise<void> {
    this.#isKeeping = true
    while (this.#toKeep.size > 0) {
      const leases = [...this.#toKeep].filter((lease) => !this.#loseIfExpired(lease))
      this.#toKeep.clear()
      // Wait for this renewal only until the lease with the shortest TTL needs its next keep-alive. The statement
      // itself keeps running, so a slow response can still renew the longer leases.
      const shortestMs = [...this.#held.keys()].reduce((least, { ttlMs }) => Math.min(least, ttlMs), Infinity)
      if (leases.length > 0)
        await new Call(shortestMs / KEEP_ALIVES_PER_TTL).waitForShared(this.#keepThese(leases))
    }
    this.#isKeeping = false
  }

  async #keepThese(leases: readonly HeldLease[]): Promise<void> {
    const { schema } = this.#connections
    const text = (hasSeenCommits: string): string =>
      `update ${schema}.lease set due = clock_timestamp() + ttl where id = any($1) and due > clock_timestamp() and ${hasSeenCommits} returning id`
    const longestMs = Math.max(...leases.map(({ ttlMs }) => ttlMs))
    const sentMs = performance.now()
    this.#unansweredCount++
    try {
      const call = new Call(longestMs / KEEP_ALIVES_PER_TTL)
      const rows = await this.#connections.queryVerified(call, {
        text,
        values: [leases.map(({ engineId }) => engineId)],
      })
      this.#unansweredCount = 0
      this.#hasWarned = false
      const found = new Set(rows.map(({ id }) => Number(id)))
      for (const lease of leases) {
        const kept = this.#held.get(lease)
        if (kept === undefined) continue
        if (found.has(lease.engineId)) {
          kept.fromMs = Math.max(kept.fromMs, sentMs)
          this.#watchEnd(lease)
        } else this.#lose(lease, 'it expired')
      }
    } catch {
      // The renewal failed, and the next keep-alive retries it. A lease whose TTL has run out in the meantime is marked
      // as lost.
      for (const lease of leases) this.#loseIfExpired(lease)
    }
  }

  #watchEnd(lease: HeldLease): void {
    const kept = this.#held.get(lease)!
    clearTimeout(kept.end)
    const leftMs = kept.fromMs + lease.ttlMs - performance.now()
    kept.end = setTimeout(
      () => {
        if (!this.#loseIfExpired(lease)) this.#watchEnd(lease)
      },
      Math.max(1, leftMs),
    )
  }

  #loseIfExpired(lease: HeldLease): boolean {
    const kept = this.#held.get(lease)
    if (kept === undefined) return true
    if (performance.now() < kept.fromMs + lease.ttlMs) return false
    const reason = `no keep-alive was acknowledged within its ${lease.ttlMs} ms`
    if (this.#connections.isPooled && this.#unansweredCount > 0 && !this.#hasWarned) {
      this.#hasWarned = true
      this.#connections.warn(
        { event: 'pooler-full' },
        `a lease was lost, because ${reason}. ${POOLER_ADVICE}`,
      )
    }
    this.#lose(lease, reason)
    return true
  }

  #lose(lease: HeldLease, reason: string): void {
    this.#drop(lease)
    lease.lose(reason)
  }

  #drop(lease: HeldLease): void {
    const kept = this.#held.get(lease)
    clearInterval(kept?.timer)
    clearTimeout(kept?.end)
    this.#held.delete(lease)
  }

  async #end(id: number, call: Call): Promise<void> {
    await this.#writes.send(call, `{"end":${id}}`)
  }
}
