import { concatBytes, equalBytes } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import type { Cursor } from '../../ports/key-value/cursor.ts'
import type {
  CallOptions,
  Comparison,
  KeyRange,
  KeyValueStore,
  RangeComparison,
  ReadOptions,
} from '../../ports/key-value/key-value-store.ts'
import type { Lease } from '../../ports/key-value/lease.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { absent } from '../../ports/key-value/version.ts'
import { BackgroundTask } from '../core/background-task.ts'
import { type BlockContext, unlessAborted } from '../core/block-context.ts'
import type { ClaimSession, Session } from '../core/claim/claim-session.ts'
import { hasCode, isTransient } from '../core/classify-error.ts'
import { retry } from '../core/retry.ts'
import { deadlock, findCircle, isWithin, isYoungest, lockedInside, nameOfCircle } from './deadlock.ts'
import {
  encodeNote,
  inOrder,
  type Place,
  type PlaceNote,
  queueRange,
  readPlace,
  type Space,
  spaceRange,
} from './waiter.ts'
import { PlaceCommits } from './waiter-commits.ts'
import { PlaceKeys } from './waiter-keys.ts'

/** Who waits inside another lock looks for a circle so often. */
const LOOK_FOR_CIRCLE_MS = 500
const AGAIN_MS = 500
/** Of one call of the store: who is first in line holds up all others while it waits for an answer. */
export const CALL = { timeoutMs: 1_000 } satisfies CallOptions
/** Of a release that is tried again: nobody waits for the call, and it should get through where most calls take long. */
const PATIENT_CALL = { timeoutMs: 5_000 } satisfies CallOptions

export interface Request {
  readonly permits: number
  readonly owner: string
  /** Whether the owner holds another lock: only then others may wait for it. */
  readonly isNested: boolean
  /** Ends the wait. */
  readonly signal?: AbortSignal | undefined
  /** Told when others are found to have it, or to come before. */
  readonly onBehind?: () => void
  /** Reports transient errors during the wait. By default a task of the queues does. */
  readonly task?: BackgroundTask
}

/** What is held: rows that are there for as long as it is. */
export interface Held {
  readonly rows: readonly Comparison[]
  readonly lease: Lease
}

/**
 * Fair queues, one for each name: who came first has its turn first. A place is a row on the lease of its process; having a turn is
 * written into the row, by a commit that compares it. So who was taken for dead cannot win, and a token of a later turn is larger.
 */
export class WaitQueues {
  readonly #context: BlockContext
  readonly #store: KeyValueStore
  readonly #space: Space
  readonly #session: ClaimSession
  readonly #keys: PlaceKeys
  readonly #commits: PlaceCommits
  readonly #waits: BackgroundTask
  readonly #releases: BackgroundTask

  constructor(context: BlockContext, space: Space, session: ClaimSession) {
    this.#context = context
    this.#store = context.store
    this.#space = space
    this.#session = session
    this.#keys = new PlaceKeys(space, () => context.runtime.random.id().toString(36))
    this.#commits = new PlaceCommits(context)
    const where = space === '+lock' ? 'locks' : 'elections'
    this.#waits = new BackgroundTask(context, { where, action: 'wait for a turn' })
    this.#releases = new BackgroundTask(context, { where, action: 'release' })
  }

  /** All names at once, if nobody has or wants one of them; undefined otherwise. */
  async take(names: readonly string[], request: Request, timeoutMs?: number): Promise<Held | undefined> {
    const options = { signal: request.signal, ...(timeoutMs !== undefined && { timeoutMs }) }
    const session = await unlessAborted(this.#session.open(), request.signal)
    const { lease, fencingRow: guard } = session
    const value = encodeNote(this.#note('holds', request))
    const ranges = await this.#ranges(names, request, options)
    if (ranges === undefined) return undefined
    const keys = names.map((name) => this.#keys.take(name))
    try {
      const operations = keys.map((key) => ({ kind: 'put', key, value, lease }) as const)
      const result = await this.#commits.take({ names, comparisons: [guard], ranges, operations }, options)
      if (result.committed) return { rows: keys.map((key) => ({ key, version: result.version })), lease }
      for (const key of keys) this.#keys.giveBack(key)
      await this.#session.recoverFromMismatch(session, result.found[0])
      return undefined
    } catch (error) {
      if (isUnknown(error)) this.#takeBack(keys, session)
      throw error
    }
  }

  /**
   * Waits for its turn, through failures of the store that pass. Rejects with the reason of `request.signal`, as `deadlock`, or as the
   * store does.
   */
  async wait(name: string, request: Request): Promise<Held> {
    const key = this.#keys.take(name)
    const seen: Seen = { session: undefined, isSure: false, circle: undefined, isNext: false }
    const { signal, task = this.#waits } = request
    const attempt = (): Promise<Held | undefined> => {
      signal?.throwIfAborted()
      return unlessAborted(this.#tryTurn(name, key, request, seen), signal)
    }
    const onFailure = (error: unknown): number => {
      if (signal?.aborted || !isTransient(error)) throw error
      task.failed(error)
      // No backoff: the first waiter holds up all others.
      return AGAIN_MS
    }
    try {
      for (;;) {
        const held = await retry(this.#context.runtime, attempt, { signal, onFailure })
        if (held !== undefined) return held
      }
    } catch (error) {
      const { session, isSure } = seen
      if (session !== undefined && isSure) void this.release({ rows: [{ key, version: absent }], ...session })
      else if (session !== undefined) this.#takeBack([key], session)
      throw request.signal?.aborted ? request.signal.reason : error
    }
  }

  /**
   * Whether all was still held. Settles after the first try; where that fails it is tried again until the lease is over, which ends all
   * that is held.
   */
  release(held: Held): Promise<boolean> {
    return this.#release(held, true)
  }

  async #release({ rows, lease }: Held, isFirst: boolean): Promise<boolean> {
    if (lease.signal.aborted) return false
    try {
      const wereHeld = await this.#commits.remove(rows, isFirst ? CALL : PATIENT_CALL)
      // An earlier try may arrive yet, and would delete what stands there then.
      if (wereHeld && isFirst) for (const { key } of rows) this.#keys.giveBack(key)
      this.#releases.succeeded()
      return wereHeld
    } catch (error) {
      this.#releases.failed(error)
      this.#context.runtime.timer(AGAIN_MS, () => void this.#release({ rows, lease }, false))
      return true
    }
  }

  /** Of a write that may come true yet: it is shut out first. Goes on until that is certain, or the session is over. */
  #takeBack(keys: readonly Uint8Array[], session: Session): void {
    const { lease } = session
    const rows = keys.map((key) => ({ key, version: absent }))
    this.#session.fence(session).then(
      () => void this.release({ rows, lease }),
      (error: unknown) => {
        this.#releases.failed(error)
        this.#context.runtime.timer(AGAIN_MS, () => this.#takeBack(keys, session))
      },
    )
  }

  /** One look at the queue: undefined after something changed, when it is time to look again. */
  async #tryTurn(name: string, key: Uint8Array, request: Request, seen: Seen): Promise<Held | undefined> {
    const session = await this.#session.open()
    const { lease, fencingRow: guard } = session
    request.signal?.throwIfAborted()
    if (seen.session === undefined) {
      seen.session = session
      seen.isSure = false
      const value = encodeNote(this.#note('waits', request))
      const operations = [{ kind: 'put', key, value, lease }] as const
      const result = await this.#store
        .commit({ comparisons: [guard], operations }, CALL)
        .catch((error: unknown) => {
          // There is no row to remove, and the removal would be refused as well.
          if (hasCode(error, 'forbidden') && !isUnknown(error)) seen.session = undefined
          throw error
        })
      seen.isSure = true
      if (!result.committed) await this.#session.recoverFromMismatch(session, result.found[0])
    }
    if (seen.isNext) {
      seen.isNext = false
      const held = await this.#takeTurn(name, key, request, lease)
      if (held !== undefined) return held
    }
    const cursor = await this.#store.cursor(CALL)
    const queue = inOrder(await this.#read(queueRange(this.#space, name)))
    const at = queue.findIndex((place) => equalBytes(place.key, key))
    const place = queue[at]
    if (place === undefined) {
      // Its session was over, or it never came there: it begins at the end.
      if (seen.session !== session) seen.session = undefined
      else await this.#session.fence(session)
      return undefined
    }
    const task = request.task ?? this.#waits
    task.succeeded()
    checkPermits(queue, place)
    // After that the key may belong to another wait.
    request.signal?.throwIfAborted()
    if (at < request.permits) return this.#turn(place, request, lease)
    request.onBehind?.()
    const ahead = queue.slice(0, at)
    const outer = ahead.find(({ owner, permits }) => isWithin(request.owner, owner) && permits === 1)
    if (outer !== undefined) throw lockedInside(name)
    // Where one may hold, the one right before it has to go; where several may, any.
    const watched = request.permits === 1 ? only(ahead.at(-1)!.key) : queueRange(this.#space, name)
    seen.isNext = await this.#untilDeletion(watched, cursor, request, lease)
    if (request.isNested && !seen.isNext) await this.#lookForCircle(place, seen)
    return undefined
  }

  /**
   * Of one who waited until somebody before it went, and is first as a rule. The node that is asked may be behind, and its word is enough: whoever is first in line
   * stays so, and the commit finds out whether it still is in line.
   */
  async #takeTurn(name: string, key: Uint8Array, request: Request, lease: Lease): Promise<Held | undefined> {
    const options = { ...CALL, consistency: 'eventual' } as const
    const queue = inOrder(await this.#read(queueRange(this.#space, name), options))
    const at = queue.findIndex((place) => equalBytes(place.key, key))
    request.signal?.throwIfAborted()
    return at === -1 || at >= request.permits ? undefined : this.#turn(queue[at]!, request, lease)
  }

  /** By a commit that finds the place as it was read: whoever was taken for dead has none any more. */
  async #turn(place: Place, request: Request, lease: Lease): Promise<Held | undefined> {
    const { key, version } = place
    const value = encodeNote(this.#note('holds', request))
    const operations = [{ kind: 'put', key, value, lease }] as const
    const result = await this.#store.commit({ comparisons: [{ key, version }], operations }, CALL)
    return result.committed ? { rows: [{ key, version: result.version }], lease } : undefined
  }

  /** False when the wait or the lease is over, or it is time to look for a circle. */
  async #untilDeletion(range: KeyRange, cursor: Cursor, request: Request, lease: Lease): Promise<boolean> {
    const ended = new AbortController()
    const end = (): void => ended.abort()
    const timer = request.isNested ? this.#context.runtime.timer(LOOK_FOR_CIRCLE_MS, end) : undefined
    const signals = [request.signal, lease.signal]
    for (const signal of signals) {
      signal?.addEventListener('abort', end, { once: true })
      if (signal?.aborted) end()
    }
    try {
      for await (const change of this.#store.watch(range, { from: cursor, signal: ended.signal })) {
        if (change.kind === 'delete') return true
      }
    } catch (error) {
      if (!ended.signal.aborted) throw error
    } finally {
      timer?.cancel()
      for (const signal of signals) signal?.removeEventListener('abort', end)
    }
    return false
  }

  /** A circle that is the same at two looks is there for good. */
  async #lookForCircle(place: Place, seen: Seen): Promise<void> {
    const circle = findCircle(await this.#read(spaceRange(this.#space)), place)
    const name = circle && nameOfCircle(circle)
    if (circle !== undefined && name === seen.circle && isYoungest(circle, place)) throw deadlock(circle)
    seen.circle = name
  }

  /** What a commit compares that takes them at once; undefined where somebody has to be waited for. */
  async #ranges(
    names: readonly string[],
    request: Request,
    options: CallOptions,
  ): Promise<readonly RangeComparison[] | undefined> {
    const ranges: RangeComparison[] = []
    for (const name of names) {
      const range = queueRange(this.#space, name)
      const places = request.permits === 1 ? [] : await this.#read(range, options)
      const isFree = places.length < request.permits && places.every(({ state }) => state === 'holds')
      if (!isFree) return undefined
      for (const place of places) checkPermits([place], request)
      ranges.push({ ...range, rows: places })
    }
    return ranges
  }

  async #read(range: KeyRange, options: ReadOptions = CALL): Promise<Place[]> {
    const places: Place[] = []
    for await (const row of this.#store.range(range, options)) places.push(readPlace(row))
    return places
  }

  #note(state: PlaceNote['state'], { permits, owner }: Request): PlaceNote {
    const { clock, name = 'a process' } = this.#context.runtime
    return { state, permits, owner, by: name, since: clock.wallMs() }
  }
}

interface Seen {
  /** In which it last asked for a place. */
  session: Session | undefined
  /** Whether it knows what became of that. */
  isSure: boolean
  circle: string | undefined
  /** Whether somebody before it went. */
  isNext: boolean
}

const only = (key: Uint8Array): KeyRange => ({ from: key, to: concatBytes([key, Uint8Array.of(0)]) })

function checkPermits(places: readonly Place[], { permits }: { readonly permits: number }): void {
  const other = places.find((place) => place.permits !== permits)
  if (other === undefined) return
  refuseArgument(
    `"${other.name}" was asked for with ${permits} permits, and ${other.by} has or wants it with ${other.permits}`,
    'say the same number everywhere',
  )
}

const isUnknown = (error: unknown): boolean => !(error instanceof DureError) || error.outcome === 'unknown'
