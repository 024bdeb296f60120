import { text, utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import type {
  CommitResult,
  KeyValueStore,
  Operation,
  PutOptions,
} from '../../ports/key-value/key-value-store.ts'
import { numberedKey, numberOfKey } from '../../ports/key-value/numbered-key.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import type { Version } from '../../ports/key-value/version.ts'
import type { Runtime } from '../../runtime/runtime.ts'

/** The values that workloads store. */
export type RowValue = null | number | string | readonly RowValue[]

export interface Row {
  /** Null if the row is absent. */
  readonly value: RowValue
  readonly version: Version
}

/**
 * Row access for one call of a workload: JSON values under a prefix, with one deadline for the whole call.
 *
 * ```ts
 * const rows = new Rows(store, 'bank/', runtime, timeoutMs)
 * const { value, version } = await rows.read('account/1')
 * await rows.write('account/1', 90, { ifVersion: version })
 * ```
 *
 * A read that fails has changed nothing, so its outcome is always `failed`.
 */
export class Rows {
  readonly #store: KeyValueStore
  readonly #prefix: string
  readonly #runtime: Runtime
  readonly #deadlineMs: number

  constructor(store: KeyValueStore, prefix: string, runtime: Runtime, timeoutMs: number) {
    this.#store = store
    this.#prefix = prefix
    this.#runtime = runtime
    this.#deadlineMs = runtime.clock.monotonicMs() + timeoutMs
  }

  async read(name: string): Promise<Row> {
    return reading(async () => {
      const { value, version } = await this.#store.get(this.#key(name), this.#options)
      return { value: value === undefined ? null : fromBytes(value), version }
    })
  }

  /** Reads the rows whose names start with `name` from one snapshot. The returned names omit that prefix. */
  async readAll(name: string, limit?: number): Promise<Map<string, Row>> {
    return reading(async () => {
      const found = new Map<string, Row>()
      const from = this.#key(name)
      const options = { ...this.#options, ...(limit === undefined ? {} : { limit }) }
      for await (const { key, value, version } of this.#store.range(prefixRange(from), options)) {
        found.set(text(key.subarray(from.length)), { value: fromBytes(value), version })
      }
      return found
    })
  }

  async write(
    name: string,
    value: RowValue,
    options: Pick<PutOptions, 'ifVersion' | 'lease' | 'ttlMs'> = {},
  ): Promise<Version> {
    const { version } = await this.#store.put(this.#key(name), toBytes(value), {
      ...this.#options,
      ...options,
    })
    return version
  }

  /** Appends a value under the next sequence number of `name`. */
  async append(name: string, value: RowValue): Promise<void> {
    const operations = [{ kind: 'append', key: this.#key(name), value: toBytes(value) }] as const
    await this.#store.commit({ operations }, this.#options)
  }

  /** Returns the numbers and values that were appended after a number, in order. */
  async readAppended(name: string, after: number): Promise<(readonly [number, RowValue])[]> {
    return reading(async () => {
      const found: (readonly [number, RowValue])[] = []
      const key = this.#key(name)
      const range = { ...prefixRange(key), from: numberedKey(key, after + 1) }
      for await (const row of this.#store.range(range, this.#options)) {
        found.push([numberOfKey(row.key), fromBytes(row.value)])
      }
      return found
    })
  }

  /** Deletes the row if it still has this version. */
  async remove(name: string, ifVersion: Version): Promise<void> {
    await this.#store.delete(this.#key(name), { ...this.#options, ifVersion })
  }

  /**
   * Applies `written` atomically, on condition that no row in `read` has changed. An undefined value deletes its row.
   */
  async commit(
    read: ReadonlyMap<string, Row>,
    written: ReadonlyMap<string, RowValue | undefined>,
  ): Promise<CommitResult> {
    const comparisons = [...read].map(([name, { version }]) => ({ key: this.#key(name), version }))
    const operations = [...written].map(([name, value]): Operation => {
      const key = this.#key(name)
      return value === undefined ? { kind: 'delete', key } : { kind: 'put', key, value: toBytes(value) }
    })
    return this.#store.commit({ comparisons, operations }, this.#options)
  }

  /**
   * The options for a store request, with the call's remaining time as the timeout. The timeout is at least 1 ms, so
   * that even after the deadline the request is sent, and the store reports its outcome.
   */
  get #options(): { readonly timeoutMs: number } {
    return { timeoutMs: Math.max(1, this.#deadlineMs - this.#runtime.clock.monotonicMs()) }
  }

  #key(name: string): Uint8Array {
    return utf8(this.#prefix + name)
  }
}

async function reading<Value>(read: () => Promise<Value>): Promise<Value> {
  try {
    return await read()
  } catch (error) {
    if (!(error instanceof DureError)) throw error
    throw new DureError(error.code, error.message, { outcome: 'failed', cause: error })
  }
}

const toBytes = (value: RowValue): Uint8Array => utf8(JSON.stringify(value))
const fromBytes = (bytes: Uint8Array): RowValue => JSON.parse(text(bytes)) as RowValue
