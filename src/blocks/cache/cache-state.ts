import { LRUCache } from 'lru-cache'
import { detached } from '../../foundation/detached.ts'
import { DureError } from '../../foundation/errors.ts'
import type { LogEventName } from '../../foundation/log-events.ts'
import type { BlockContext } from '../core/block-context.ts'
import { errorText } from '../core/error-text.ts'
import { logOf, monitorOf } from '../core/monitor.ts'
import { SharedWatch } from '../core/rows/shared-watch.ts'
import { type Entry, rowKey, rowsOf } from './cache-rows.ts'
import { CacheWrites } from './cache-writes.ts'
import { evict } from './evict.ts'
import { StoreBreaker } from './store-breaker.ts'

const LOCAL_BYTES_MAX = 64 << 20
/** The estimated memory of a local entry, without its key and value. */
const LOCAL_OVERHEAD_BYTES = 300
const LOCAL_STAMP_BYTES = 100
const RELEASE_TIMEOUT_MS = 1_000
const WORK_NAME = 'work of a cache'
/** Eviction leaves this fraction of `sizeBytesMax`, and runs again when a process has written the remainder. */
export const FILL_FACTOR = 0.9

/** Counters of one cache in this process. Each lookup counts in one of the first five. */
export interface CacheStats {
  /** Fresh values from the store. */
  hits: number
  /** Fresh values from this process's memory. */
  localHits: number
  staleHits: number
  misses: number
  /** Lookups that continued without the store. */
  bypasses: number
  computations: number
  /** Computations that threw or timed out. */
  failures: number
  evictions: number
}

/** What callers share of a computation. */
export interface SharedComputation {
  readonly token: string
  readonly tags: readonly string[]
  /** The tick at which the function was called; infinite until then. */
  readonly startedAt: number
  readonly isBypass: boolean
  /** Whether it bypasses the store only because another process holds the claim. */
  readonly isDuplicate: boolean
  /** The encoded value, or `retry` if the function was not called. */
  readonly result: Promise<Uint8Array | undefined | 'retry'>
}

type LocalEntry = Entry & { readonly seenAtMs: number }

/** The published types must not name `lru-cache`, which is bundled and not installed. */
interface LocalEntries extends Pick<Map<string, LocalEntry>, 'get' | 'delete' | 'clear'> {
  set(key: string, entry: LocalEntry): void
}

/** What all `Cache` objects of one name share in a client. */
export class CacheState {
  readonly context: BlockContext
  readonly name: string
  readonly stats: CacheStats = {
    hits: 0,
    localHits: 0,
    staleHits: 0,
    misses: 0,
    bypasses: 0,
    computations: 0,
    failures: 0,
    evictions: 0,
  }
  readonly computations = new Map<string, SharedComputation>()
  /** Entries carry a time from the runtime's clock, so the library's own TTL is not used. */
  readonly local: LocalEntries = new LRUCache<string, LocalEntry>({
    maxSize: LOCAL_BYTES_MAX,
    sizeCalculation: ({ bytes, stamps = [] }, key) =>
      stamps.reduce(
        (sum, [tag]) => sum + LOCAL_STAMP_BYTES + tag.length,
        LOCAL_OVERHEAD_BYTES + key.length + bytes.length,
      ),
  })
  readonly claims: SharedWatch
  readonly reads: StoreBreaker
  readonly writes: StoreBreaker
  readonly orderedWrites: CacheWrites
  readonly closed: AbortSignal
  /** A logical clock that orders the calls, computations and invalidations of this client. */
  tick = 0
  invalidatedAt = 0
  readonly #closing = new AbortController()
  /** Eviction is due at 1. The start is random, so that short-lived processes do their share. */
  #evictionDebt: number
  #isEvicting = false

  constructor(context: BlockContext, name: string) {
    const { store, runtime } = context
    this.context = context
    this.name = name
    this.closed = this.#closing.signal
    this.claims = new SharedWatch(context, rowsOf(name, 'claim'))
    this.orderedWrites = new CacheWrites(context, name)
    this.#evictionDebt = runtime.random.next()
    const unused = rowKey(name, 'claim', '')
    const breaker = (action: string, probe: (timeoutMs: number) => Promise<unknown>): StoreBreaker =>
      new StoreBreaker(context, { where: `cache ${name}`, closed: this.closed, action, probe })
    this.reads = breaker('read from', (timeoutMs) => store.get(unused, { timeoutMs }))
    this.writes = breaker('write to', (timeoutMs) => store.delete(unused, { timeoutMs }))
  }

  /** Runs a write of one key, or of all keys. Later calls see nothing that this client read or computed before it. */
  async invalidate<Result>(key: string | undefined, write: () => Promise<Result>): Promise<Result> {
    const forget = (): void => {
      this.invalidatedAt = ++this.tick
      for (const map of [this.local, this.computations]) {
        if (key === undefined) map.clear()
        else map.delete(key)
      }
    }
    forget()
    return write().finally(forget)
  }

  /** Runs an invalidation of tags. Later calls do not join the computations that have them, even in an outage. */
  async invalidateTags(tags: ReadonlySet<string>, write: () => Promise<void>): Promise<void> {
    const forget = (): void => {
      for (const [key, computation] of this.computations)
        if (computation.tags.some((tag) => tags.has(tag))) this.computations.delete(key)
    }
    forget()
    return write().finally(forget)
  }

  /** Records that `sizeBytes` were stored, and starts an eviction if one is due. */
  wrote(sizeBytes: number, sizeBytesMax: number): void {
    this.#evictionDebt += sizeBytes / (sizeBytesMax * (1 - FILL_FACTOR))
    if (this.#evictionDebt < 1 || this.#isEvicting) return
    this.track(detached(() => this.#evict(sizeBytesMax * FILL_FACTOR)))
  }

  /** Logs each distinct message once, because the next call would usually repeat it. */
  warn(event: LogEventName, summary: string, err: unknown): void {
    if (this.closed.aborted) return
    const where = `cache ${this.name}`
    logOf(this.context).warnOnce({ event, where, err }, `${where}: ${summary}: ${errorText(err)}`)
  }

  /** Makes `close` wait for `work`, whose errors the caller handles. */
  track(work: Promise<unknown>): void {
    const end = monitorOf(this.context).calls.begin(WORK_NAME)
    work.then(end, end)
  }

  /** Aborts the computations, and waits briefly until they have released their claims. */
  async close(): Promise<void> {
    this.#closing.abort(new DureError('closed', `cache ${this.name}: the client was closed`))
    this.local.clear()
    await monitorOf(this.context).calls.drain(this.context.runtime, RELEASE_TIMEOUT_MS, WORK_NAME)
  }

  async #evict(targetBytes: number): Promise<void> {
    this.#isEvicting = true
    try {
      while (this.#evictionDebt >= 1) {
        this.#evictionDebt = 0
        this.stats.evictions += await evict(this.context.store, this.name, targetBytes)
      }
    } catch (error) {
      this.#evictionDebt = 1
      this.warn('cache-eviction-failed', 'cannot evict, and will retry at the next write', error)
    }
    this.#isEvicting = false
  }
}
