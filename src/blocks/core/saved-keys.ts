import { createHash } from 'node:crypto'
import { text, utf8 } from '../../foundation/bytes.ts'
import { HandlerValue } from '../../foundation/handler-scope.ts'
import type { Comparison, Operation, Stored } from '../../ports/key-value/key-value-store.ts'
import { limits, refuseArgument } from '../../ports/key-value/limits.ts'
import type { BlockContext } from './block-context.ts'
import { errorText } from './error-text.ts'
import { logOf } from './monitor.ts'

// An idempotency key lasts a day, but pauses and snoozes can put more than that between two attempts. So an attempt that does not
// succeed saves the rows of its keys, and later attempts of the same work write them again. See "Idempotency keys" in ../DESIGN.md.

const DAY_MS = 24 * 60 * 60_000
const SAVED_MS = 30 * DAY_MS
/** The keys of younger work have most of their day left. */
const RENEW_AFTER_MS = 60 * 60_000
/** Bounds the memory of a handler that uses keys without end. */
export const KEYS_MAX = 10_000
/** The saved rows must fit into one value. */
const BYTES_MAX = limits.valueBytesMax - 64

/** Returns the value with which a key's row is written again. It must begin with the row's present value. */
export type Renewal = (value: string, version: number) => string

/** Collects the rows of the idempotency keys that a handler uses. */
export interface KeyUser {
  keyRows: Map<string, Renewal | undefined> | undefined
}

/** One call of a handler. */
export interface HandlerCall {
  readonly user: KeyUser
  /** Its queue and job name, consumer group, saga step or schedule. Idempotency keys store this name, so it must not change between releases. */
  readonly owner: string
  readonly isBatch?: boolean
}

export const keyUsers = new HandlerValue<HandlerCall>()

export const notingKeysIn = <Result>(call: HandlerCall, handler: () => Result): Result =>
  keyUsers.run(call, handler)

export const currentHandler = (): HandlerCall | undefined => keyUsers.getStore()

/** What an idempotency key that is used now belongs to. */
export const currentOwner = (): string => currentHandler()?.owner ?? 'code outside a handler'

/**
 * Refuses a handler that meets the idempotency key of another `owner`, because it would return without having written
 * anything. Other code, such as a repair script, may repeat any call.
 */
export function checkKeyOwner(call: string, owner: string | undefined, own: string | undefined): void {
  if (owner === undefined || own === undefined || owner === own) return
  refuseArgument(
    `${call} wrote nothing for ${own}, because ${owner} has used its idempotency key`,
    'give each call its own key, for example by adding the name of the queue, the group or the step',
  )
}

/** Every call whose idempotency key is a row with a time to live reports that row here. */
export function noteKeyRow(key: Uint8Array, renewal?: Renewal): void {
  const user = currentHandler()?.user
  if (user === undefined) return
  user.keyRows ??= new Map()
  if (user.keyRows.size < KEYS_MAX) user.keyRows.set(text(key), renewal)
}

/** The job, event, step or scheduled run to which an attempt belongs. */
export interface RetriedWork {
  /** Identifies it among all that have had the same `where`. */
  readonly id: () => string
  /** Undefined for its first attempt. Otherwise the start of that attempt, or any earlier time. */
  readonly sinceMs: number | undefined
  /** Distinguishes it from the other kinds of work of its queue or saga: a job's name, or a step. */
  readonly kind?: string | undefined
}

/** Stored as JSON. `day` makes the record differ, and so be rewritten, once a day. */
interface SavedRecord {
  readonly day: number
  readonly rows: readonly (readonly [key: string, value: string])[]
}

export const needsRenewal = ({ runtime }: BlockContext, { sinceMs }: RetriedWork): boolean =>
  sinceMs !== undefined && runtime.clock.wallMs() - sinceMs >= RENEW_AFTER_MS

/** Every user of a cluster may write below `+once`, and sees only their own rows there. */
export function savedKeysKey(where: string, workId: string): Uint8Array {
  const name = createHash('sha256').update(`${where}\0${workId}`).digest('base64url')
  return utf8(`+once\0\0saved\0${name}`)
}

/** The record of the idempotency keys that the earlier attempts of some work have used. */
export class SavedKeys {
  readonly #context: BlockContext
  readonly #where: string
  readonly #key: Uint8Array
  #exists = false

  constructor(context: BlockContext, where: string, work: RetriedWork) {
    this.#context = context
    this.#where = where
    this.#key = savedKeysKey(where, work.id())
  }

  /** Whether `renew` has found the record. */
  get exists(): boolean {
    return this.#exists
  }

  /** Gives each saved key another day. A row with a different value is left alone: its job is pending, or it has a new owner. */
  async renew(): Promise<void> {
    const { store } = this.#context
    const saved = rowsOf(await store.get(this.#key))
    this.#exists = saved.length > 0
    for (const page of pagesOf(saved)) {
      const keys = page.map(([key]) => utf8(key))
      for (let isDone = false; !isDone;) {
        const comparisons: Comparison[] = []
        const operations: Operation[] = []
        for (const [at, { value, version }] of (await this.#read(keys)).entries()) {
          const [key, renewed] = [keys[at]!, page[at]![1]]
          if (value !== undefined && !renewed.startsWith(text(value))) continue
          comparisons.push({ key, version })
          operations.push({ kind: 'put', key, value: utf8(renewed), ttlMs: DAY_MS })
        }
        isDone = operations.length === 0 || (await store.commit({ comparisons, operations })).committed
      }
    }
  }

  /** Adds those of the user's rows that exist to the record, and drops the others. It never rejects. */
  async save({ keyRows = new Map() }: KeyUser): Promise<void> {
    const { store, runtime } = this.#context
    try {
      const before = await store.get(this.#key)
      const rows = new Map(rowsOf(before))
      for (const page of pagesOf([...keyRows])) {
        const keys = page.map(([key]) => utf8(key))
        for (const [at, { value, version }] of (await this.#read(keys)).entries()) {
          const [key, renewal] = page[at]!
          if (value === undefined) rows.delete(key)
          else rows.set(key, renewal?.(text(value), version) ?? text(value))
        }
      }
      if (rows.size === 0) return before.exists ? await this.delete() : undefined
      const record: SavedRecord = { day: Math.floor(runtime.clock.wallMs() / DAY_MS), rows: fitting(rows) }
      if (record.rows.length < rows.size || keyRows.size === KEYS_MAX)
        this.#warn(`they exceed ${KEYS_MAX} keys or 1 MB of keys and results`)
      const json = JSON.stringify(record)
      if (before.value === undefined || text(before.value) !== json)
        await store.put(this.#key, utf8(json), { ttlMs: SAVED_MS })
    } catch (err) {
      this.#warn(errorText(err), err)
    }
  }

  /** It never rejects, because the record also expires. */
  async delete(): Promise<void> {
    await this.#context.store.delete(this.#key).catch(() => undefined)
  }

  /** A cluster finds a user's rows below `+once` only for `get`. */
  #read(keys: readonly Uint8Array[]): Promise<Stored[]> {
    return Promise.all(keys.map((key) => this.#context.store.get(key)))
  }

  #warn(reason: string, err?: unknown): void {
    const where = this.#where
    logOf(this.#context).warnOnce(
      { event: 'keys-not-saved', where, ...(err !== undefined && { err }) },
      `${where}: some idempotency keys of a failed attempt were not saved, so a retry after more than a day may repeat their calls: ${reason}`,
      `keys-not-saved ${where}`,
    )
  }
}

const rowsOf = ({ value }: Stored): SavedRecord['rows'] =>
  value === undefined ? [] : (JSON.parse(text(value)) as SavedRecord).rows

function fitting(rows: ReadonlyMap<string, string>): SavedRecord['rows'] {
  let leftBytes = BYTES_MAX
  return [...rows].filter((row) => {
    const sizeBytes = Buffer.byteLength(JSON.stringify(row)) + 1
    if (sizeBytes > leftBytes) return false
    leftBytes -= sizeBytes
    return true
  })
}

function* pagesOf<Item>(items: readonly Item[]): Generator<readonly Item[]> {
  for (let at = 0; at < items.length; at += limits.commitOperationsMax)
    yield items.slice(at, at + limits.commitOperationsMax)
}
