import { DureError } from '../../../foundation/errors.ts'
import type { StoredRow } from '../../../ports/key-value/key-value-store.ts'
import { limits } from '../../../ports/key-value/limits.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import { hasCode } from '../../core/classify-error.ts'
import { logOf } from '../../core/monitor.ts'
import type { IndexCall } from './index-call.ts'
import type { DeclaredIndex } from './index-definition.ts'
import { DUPLICATE, restOf, slotOf } from './index-layout.ts'
import { type Binary, bytesOf, textOfBinary, toBinary } from './index-value.ts'
import type { IndexedKeyspace } from './indexed-keyspace.ts'

/** Maximum number of duplicate values that `list` reports. `KEYS_MAX` limits the row keys reported for each. */
const VALUES_MAX = 100
const KEYS_MAX = 10

type Space = Pick<IndexedKeyspace, 'context' | 'layout' | 'where'>

const joined = (keys: readonly string[]): string => keys.map((key) => JSON.stringify(key)).join(' and ')

/**
 * Tracks the violations of a unique index: values that several rows share. They are stored, so that every process can
 * report them.
 */
export class Duplicates {
  readonly #space: Space
  readonly #index: Pick<DeclaredIndex, 'name'>
  readonly #call: IndexCall

  constructor(space: Space, index: Pick<DeclaredIndex, 'name'>, call: IndexCall) {
    this.#space = space
    this.#index = index
    this.#call = call
  }

  /** If several rows share this value in the unique index, logs an error and records the duplicate in the store. */
  async check(value: Binary): Promise<void> {
    const { context, where } = this.#space
    const keys = await this.#holders(value)
    if (keys.length < 2) return
    logOf(context).error({ event: 'not-unique', where, index: this.#index.name, keys }, this.#describe(keys))
    // This key needs no size check: `DUPLICATE` adds one byte to the value, and the existing index entries for this
    // value add a row key of at least one byte.
    const key = this.#entry(DUPLICATE + value)
    const operations = [{ kind: 'put' as const, key, value: new Uint8Array() }]
    await context.store.commit({ operations }, this.#call.options())
  }

  /**
   * Returns, for each duplicated value, the keys of the rows that share it. Unless `readOnly` is set, it also deletes
   * the records of values that are unique again.
   */
  async list({ readOnly = false } = {}): Promise<string[][]> {
    const found: string[][] = []
    const prefix = this.#entry(DUPLICATE)
    for (let range = prefixRange(prefix); ;) {
      const page = await this.#call.range(range, { limit: limits.commitOperationsMax })
      const holders = await Promise.all(page.map(({ key }) => this.#holders(restOf(key, prefix))))
      found.push(...holders.filter((keys) => keys.length > 1))
      if (!readOnly) await this.#forget(page.filter((_, i) => holders[i]!.length < 2))
      if (page.length < limits.commitOperationsMax || found.length >= VALUES_MAX)
        return found.slice(0, VALUES_MAX)
      range = { ...range, from: bytesOf(`${toBinary(page.at(-1)!.key)}\0`) }
    }
  }

  /** Throws `not-unique` if several rows share a value in this unique index. */
  async requireNone(): Promise<void> {
    const [first, ...others] = await this.list()
    if (first === undefined) return
    const more = `; other values have duplicates too, and index('${this.#index.name}').state() lists them`
    throw new DureError('not-unique', this.#describe(first) + (others.length > 0 ? more : ''))
  }

  #describe(keys: readonly string[]): string {
    return `${this.#space.where}: the keys ${joined(keys)} have the same value in the unique index ${this.#index.name}, because they were written without it or before it was complete: change or delete one of them`
  }

  #entry(position: Binary): Uint8Array {
    return this.#space.layout.entry(slotOf(this.#index.name, position))
  }

  /**
   * Returns the keys of existing rows that have this index value. A result with fewer than two keys means that the
   * value is not duplicated. Several pages may be needed, because the index can still hold many entries of deleted
   * rows.
   */
  async #holders(value: Binary): Promise<string[]> {
    const prefix = this.#entry(value)
    const holders: string[] = []
    for (let range = prefixRange(prefix); ;) {
      const entries = await this.#call.range(range, { limit: KEYS_MAX })
      if (holders.length + entries.length < 2) return []
      const keys = entries.map(({ key }) => restOf(key, prefix))
      const rows = await this.#call.get(keys.map((key) => this.#space.layout.row(key)))
      holders.push(...keys.filter((_, i) => rows[i]!.exists).map(textOfBinary))
      if (holders.length > 1 || entries.length < KEYS_MAX) return holders.slice(0, KEYS_MAX)
      range = { ...range, from: bytesOf(`${toBinary(entries.at(-1)!.key)}\0`) }
    }
  }

  /**
   * Deletes the duplicate records of values that are unique again. The delete is conditional on each record's version,
   * in case another process has just found a new duplicate of the same value.
   */
  async #forget(resolved: readonly StoredRow[]): Promise<void> {
    if (resolved.length === 0) return
    const comparisons = resolved.map(({ key, version }) => ({ key, version }))
    const operations = resolved.map(({ key }) => ({ kind: 'delete' as const, key }))
    try {
      await this.#space.context.store.commit({ comparisons, operations }, this.#call.options())
    } catch (error) {
      // Ignore `forbidden`: a reader without write access leaves these outdated records for a writer to delete.
      if (!hasCode(error, 'forbidden')) throw error
    }
  }
}
