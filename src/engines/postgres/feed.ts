import type { Client } from 'pg'
import { DureError } from '../../foundation/errors.ts'
import type { KeyRange } from '../../ports/key-value/key-value-store.ts'
import { Call } from '../core/call.ts'
import { Batches } from './batches.ts'
import type { Connections } from './connections.ts'
import { END_OF_COMMIT, type FeedPosition } from './feed-position.ts'
import { type FeedChange, RecentChanges } from './recent-changes.ts'
import { FAILOVER_LEAP } from './schema/timeline.ts'

/** Notifications may be lost on their way, behind a pooler all of them are. */
const POLL_MS = 100
const POLL_NOTIFIED_MS = 1_000
const RECONNECT_MS = 1_000
const CALL_MS = 10_000
const PAGE = 500
const PAGE_BYTES = 4 << 20
/** For so many waiting watches, reading a burst once for all is cheaper than a query for each. */
const MANY_WATCHES = 32

interface Page {
  readonly changes: readonly FeedChange[]
  /** All changes of the range up to here are among them. */
  readonly upTo: FeedPosition
}

interface State {
  readonly history: string
  readonly commits: number
}

/** Lets a watch sleep through changes outside its range. */
interface Interest {
  readonly range: KeyRange
  /** The range has no changes up to this place. */
  readonly passed: (position: FeedPosition) => void
}

interface Waiter {
  position: FeedPosition
  readonly interest: Interest | undefined
  readonly wake: () => void
}

const EVERYTHING: KeyRange = { from: new Uint8Array(), to: undefined }

/**
 * The changes of the schema, in the order of their commits, for all watches of one store. What is new is read once and handed to all that keep up; a slow or a new one
 * reads by itself until it has.
 */
export class Feed {
  readonly #connections: Connections
  readonly #waiting = new Set<Waiter>()
  #recent: RecentChanges | undefined
  #isPolling = false
  /** There is something newer than the last look. */
  #hasNewCommits = false
  #notifier: Client | undefined
  /** A pooler accepts `listen` and then passes nothing on, so notifications are trusted only once one has come. */
  #isNotified = false
  #isConnecting = false
  #connectAgainMs = 0
  #timer: NodeJS.Timeout | undefined
  #isClosed = false

  readonly #states: Batches<undefined, State>

  constructor(connections: Connections) {
    this.#connections = connections
    const text = `select history, commits from ${connections.schema}.state where ${connections.schema}.leads()`
    this.#states = new Batches({
      concurrency: 2,
      sendBatch: async (call, callers) => {
        const [row] = await connections.query(call, { text })
        return callers.map(() => ({ history: String(row!.history), commits: Number(row!.commits) }))
      },
    })
  }

  now(call: Call): Promise<State> {
    return this.#states.send(call, undefined)
  }

  /** The last commit that it knows of. */
  get upTo(): number {
    return this.#recent?.upTo ?? 0
  }

  /** What comes after a place, as far as there is something. Throws `compacted` when some of it is no longer kept. */
  async after(range: KeyRange, position: FeedPosition): Promise<Page> {
    const changes = this.#recent?.since(position, range)
    if (changes !== undefined)
      return { changes, upTo: { commit: this.#recent!.upTo, ordinal: END_OF_COMMIT } }
    const page = await this.#read(range, position)
    if (page === undefined) throw compactedError()
    // The others may sleep at an older place.
    if (page.upTo.commit > this.upTo) this.#onNotification()
    return page
  }

  /** Settles when there may be changes after a place, and when `signal` fires. */
  async changed(position: FeedPosition, signal: AbortSignal, interest?: Interest): Promise<void> {
    if (this.upTo > position.commit || signal.aborted || this.#isClosed) return
    await new Promise<void>((resolve) => {
      const wake = (): void => {
        this.#waiting.delete(waiter)
        signal.removeEventListener('abort', wake)
        resolve()
      }
      const waiter = { position, interest, wake }
      this.#waiting.add(waiter)
      signal.addEventListener('abort', wake, { once: true })
      if (this.#hasNewCommits) void this.#poll()
      else this.#schedulePoll()
      void this.#listen()
    })
  }

  async close(): Promise<void> {
    this.#isClosed = true
    clearTimeout(this.#timer)
    this.#wakeAll()
    await this.#notifier?.end().catch(() => undefined)
  }

  /** One statement sees one moment: so no change is missing between those that are found and the last commit. Undefined when some are no longer kept. */
  async #read({ from, to }: KeyRange, position: FeedPosition): Promise<Page | undefined> {
    const { schema } = this.#connections
    const text = `select state.commits, state.compacted, change.*, exists (select from ${schema}.timeline where after < $1 and $1 < until) as is_lost
      from ${schema}.state left join lateral (
        select commit, ordinal, key, value, bytes from (
          select *, sum(length(key) + coalesce(length(value), 0)) over (order by commit, ordinal) as bytes from (
            select commit, ordinal, key, value from ${schema}.change
            where (commit, ordinal) > ($1, $2) and key >= $3 and ($4::bytea is null or key < $4)
            order by commit, ordinal limit ${PAGE}
          ) as next
        ) as sized where bytes - length(key) - coalesce(length(value), 0) < ${PAGE_BYTES}
      ) as change on true where ${schema}.leads() order by change.commit, change.ordinal`
    const values = [position.commit, position.ordinal, from, to ?? null]
    const rows = await this.#connections.query(new Call(CALL_MS), { text, values })
    const [first] = rows
    const [commits, compacted] = [Number(first!.commits), Number(first!.compacted)]
    const isGone =
      position.commit < compacted ||
      (position.commit === compacted && compacted > 0 && position.ordinal < END_OF_COMMIT)
    // After a failover to a server that had not everything, the place lies ahead, or among the commits that were lost.
    if (isGone || position.commit > commits || first!.is_lost === true) return undefined
    const changes = rows
      .filter(({ commit }) => commit !== null)
      .map(
        ({ commit, ordinal, key, value }): FeedChange => ({
          commit: Number(commit),
          ordinal: Number(ordinal),
          key: new Uint8Array(key as Buffer),
          value: value === null ? undefined : new Uint8Array(value as Buffer),
        }),
      )
    const isFull = changes.length === PAGE || Number(rows.at(-1)!.bytes ?? 0) >= PAGE_BYTES
    return { changes, upTo: isFull ? changes.at(-1)! : { commit: commits, ordinal: END_OF_COMMIT } }
  }

  #onNotification(): void {
    this.#hasNewCommits = true
    void this.#poll()
  }

  #wakeAll(): void {
    for (const { wake } of [...this.#waiting]) wake()
  }

  #wakeInterested(): void {
    const recent = this.#recent!
    const position = { commit: recent.upTo, ordinal: END_OF_COMMIT }
    for (const waiter of [...this.#waiting]) {
      const { interest } = waiter
      if (interest === undefined || recent.since(waiter.position, interest.range)?.length !== 0) waiter.wake()
      else interest.passed((waiter.position = position))
    }
  }

  #schedulePoll(): void {
    if (this.#timer !== undefined || this.#isClosed) return
    const delayMs = this.#notifier !== undefined && this.#isNotified ? POLL_NOTIFIED_MS : POLL_MS
    this.#timer = setTimeout(() => {
      this.#timer = undefined
      void this.#poll()
    }, delayMs)
  }

  async #poll(): Promise<void> {
    if (this.#isPolling || this.#isClosed || this.#waiting.size === 0) return
    this.#isPolling = true
    this.#hasNewCommits = false
    try {
      if (await this.#readRecent()) this.#wakeInterested()
    } catch {
      // The server is away: the next look tells.
    }
    this.#isPolling = false
    if (this.#hasNewCommits) void this.#poll()
    else if (this.#waiting.size > 0) this.#schedulePoll()
  }

  /** Whether there was something. */
  async #readRecent(): Promise<boolean> {
    const before = this.#recent?.upTo
    let page =
      before === undefined
        ? undefined
        : await this.#read(EVERYTHING, { commit: before, ordinal: END_OF_COMMIT })
    if (page !== undefined && page.upTo.ordinal !== END_OF_COMMIT && this.#waiting.size >= MANY_WATCHES) {
      // The last commit of a full page may be incomplete, so it is left to the next page.
      const changes = page.changes.filter(({ commit }) => commit < page!.upTo.commit)
      if (changes.length > 0)
        page = { changes, upTo: { commit: changes.at(-1)!.commit, ordinal: END_OF_COMMIT } }
      this.#hasNewCommits = true
    }
    if (page?.upTo.ordinal === END_OF_COMMIT && page.upTo.commit - before! < FAILOVER_LEAP)
      this.#recent!.add(page.changes, page.upTo.commit)
    // At the beginning, after a failover, and when it is too much at once: each reads by itself from where it is.
    else this.#recent = new RecentChanges((await this.now(new Call(CALL_MS))).commits)
    return this.#recent!.upTo !== before
  }

  async #listen(): Promise<void> {
    if (this.#notifier !== undefined || this.#isConnecting || performance.now() < this.#connectAgainMs) return
    this.#isConnecting = true
    this.#connectAgainMs = performance.now() + RECONNECT_MS
    let client: Client | undefined
    try {
      client = await this.#connections.connect(new Call(CALL_MS))
      client.on('notification', ({ payload }) => {
        if (payload !== this.#connections.channel) return
        this.#isNotified = this.#notifier !== undefined
        this.#onNotification()
      })
      client.once('end', () => (this.#notifier = undefined))
      await client.query('listen dure')
      if (this.#isClosed) await client.end()
      else this.#notifier = client
    } catch {
      // Looking now and then is enough.
      await client?.end().catch(() => undefined)
    }
    this.#isConnecting = false
  }
}

export const compactedError = (): DureError =>
  new DureError(
    'compacted',
    'the changes after this cursor are no longer kept: take a new cursor(), read the range, and watch from there',
  )
