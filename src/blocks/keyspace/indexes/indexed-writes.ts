import { text, utf8 } from '../../../foundation/bytes.ts'
import { checksum } from '../../../foundation/checksum.ts'
import { DureError } from '../../../foundation/errors.ts'
import type {
  CommitResult,
  Deleted,
  Operation,
  PutOptions,
  SessionOptions,
  Stored,
  Transaction,
  WriteOptions,
  Written,
} from '../../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import type { SqlCallOptions } from '../../../ports/key-value/sql-transaction.ts'
import {
  validateCommitOptions,
  validatePutOptions,
  validateTransaction,
  validateWriteOptions,
} from '../../../ports/key-value/validation.ts'
import { absent } from '../../../ports/key-value/version.ts'
import { hasCode } from '../../core/classify-error.ts'
import { requirePlainKeyspace } from './catalog.ts'
import type { IndexCall } from './index-call.ts'
import type { IndexSet } from './index-set.ts'
import { binaryOfText, toBinary } from './index-value.ts'
import { checkIndexedCommitSize, type IndexChanges, WritePlanner } from './plan-writes.ts'

const RECEIPT_RETENTION_MS = 24 * 60 * 60_000

/** A lease check that always passes. The store verifies at commit time that it issued the lease. */
const anyLease = (): boolean => true

/**
 * Implements `put`, `delete` and `commit` for a keyspace with indexes, so that each commit also updates the indexes.
 */
export class IndexedWrites {
  readonly #set: IndexSet

  constructor(set: IndexSet) {
    this.#set = set
  }

  async put(key: Uint8Array, value: Uint8Array, options?: PutOptions): Promise<Written> {
    validatePutOptions(withoutTx(options), anyLease)
    const { ttlMs, lease } = options ?? {}
    const expiry = { ...(ttlMs !== undefined && { ttlMs }), ...(lease !== undefined && { lease }) }
    const { version } = await this.#writeOne({ kind: 'put', key, value, ...expiry }, options)
    return { version }
  }

  async delete(key: Uint8Array, options?: WriteOptions): Promise<Deleted> {
    validateWriteOptions(withoutTx(options))
    return { existed: (await this.#writeOne({ kind: 'delete', key }, options)).existed[0]! }
  }

  async commit(transaction: Transaction, options?: SessionOptions): Promise<CommitResult> {
    validateCommitOptions(withoutTx(options))
    return this.#commit(transaction, options)
  }

  async #writeOne(
    operation: Operation,
    options: WriteOptions = {},
  ): Promise<CommitResult & { committed: true }> {
    const { ifVersion, idempotencyKey } = options
    const comparisons = ifVersion === undefined ? [] : [{ key: operation.key, version: ifVersion }]
    const result = await this.#commit({ comparisons, operations: [operation], idempotencyKey }, options)
    if (result.committed) return result
    throw new DureError(
      'comparison-failed',
      `the key was expected at version ${ifVersion} and has version ${result.found[0]}: read it again before retrying`,
    )
  }

  async #commit(transaction: Transaction, options: SessionOptions = {}): Promise<CommitResult> {
    validateTransaction(transaction, anyLease)
    const call = this.#set.call(options)
    try {
      return await this.#commitWithEntries(transaction, options, call)
    } catch (error) {
      // The keyspace may have been recreated as a kind that does not support indexes. The store's error would not
      // mention the indexes, so check for that case.
      if (hasCode(error, 'unsupported')) await requirePlainKeyspace(this.#set.space, call)
      throw error
    }
  }

  async #commitWithEntries(
    transaction: Transaction,
    options: SessionOptions,
    call: IndexCall,
  ): Promise<CommitResult> {
    const { comparisons = [], operations, idempotencyKey } = transaction
    const set = this.#set
    const planner = await WritePlanner.of(set, operations, call)
    const receipt = idempotencyKey === undefined ? undefined : new Receipt(set, idempotencyKey, transaction)
    const assumesInsert = set.expectsInsert && operations.every(({ kind }) => kind === 'put')
    for (let attempt = 0; ; attempt++) {
      const earlier = await receipt?.read(call)
      if (earlier !== undefined) return earlier
      let changes: IndexChanges
      try {
        changes = await (attempt === 0 && assumesInsert
          ? planner.assumingInsert()
          : planner.afterReading(attempt > 0))
      } catch (error) {
        if (!hasCode(error, 'not-unique')) throw error
        // If the caller's own version checks fail too, report that failure instead of `not-unique`: the write would not
        // have been applied, so it could not have created a duplicate.
        const found = (await call.get(comparisons.map(({ key }) => key))).map(({ version }) => version)
        if (comparisons.every(({ version }, i) => found[i] === version)) throw error
        return (await receipt?.read(call)) ?? { committed: false, found }
      }
      await receipt?.addTo(changes, call)
      checkIndexedCommitSize(operations.length + changes.operations.length)
      const result = await set.space.context.store.commit(
        {
          comparisons: [...comparisons, ...changes.comparisons],
          ranges: changes.ranges,
          operations: [...operations, ...changes.operations],
        },
        { ...call.options(), session: options.session },
      )
      if (result.committed) return { ...result, existed: result.existed.slice(0, operations.length) }
      if (comparisons.some(({ version }, i) => result.found[i] !== version))
        return (
          (await receipt?.read(call)) ?? {
            committed: false,
            found: result.found.slice(0, comparisons.length),
          }
        )
      call.obstacle = `the write conflicted with other writes ${attempt + 1} times`
      if (attempt > 0) await call.backOff(attempt)
    }
  }
}

function withoutTx<Options extends object>(options: Options | undefined): Options | undefined {
  const { tx, ...rest } = (options ?? {}) as SqlCallOptions
  return typeof tx === 'object' && tx !== null ? (rest as Options) : options
}

/**
 * The stored result of a write with an idempotency key. The store's own deduplication cannot be used: it recognizes only
 * an identical request, and the index operations of a retry differ.
 */
class Receipt {
  readonly #set: IndexSet
  readonly #name: string
  readonly #key: Uint8Array
  readonly #operations: readonly Operation[]
  readonly #fingerprint: number

  constructor(set: IndexSet, idempotencyKey: string, { comparisons = [], operations }: Transaction) {
    this.#set = set
    this.#name = idempotencyKey
    this.#key = set.space.layout.receipt(binaryOfText(idempotencyKey))
    this.#operations = operations
    const request = [
      comparisons.map(({ key, version }) => [toBinary(key), version]),
      operations.map((one) => [
        toBinary(one.key),
        ...(one.kind === 'delete' ? [] : [checksum(one.value), one.ttlMs]),
      ]),
    ]
    this.#fingerprint = checksum(utf8(JSON.stringify(request)))
  }

  async read(call: IndexCall): Promise<CommitResult | undefined> {
    const stored: Stored = await this.#set.space.context.store.get(this.#key, call.options())
    if (!stored.exists) return undefined
    const { fingerprint, existed } = JSON.parse(text(stored.value)) as {
      fingerprint: number
      existed: boolean[]
    }
    // This is a retry of the same write, so return the stored result. The receipt was written in the same commit as the
    // rows, so its version is also the version of the original write.
    if (fingerprint === this.#fingerprint) return { committed: true, version: stored.version, existed }
    return refuseArgument(
      `the idempotency key ${JSON.stringify(this.#name)} was already used for a different write`,
      'give each write its own key',
    )
  }

  async addTo({ comparisons, operations }: IndexChanges, call: IndexCall): Promise<void> {
    const keys = this.#operations.map(({ key }) => key)
    const rows = await call.get(keys)
    const value = utf8(
      JSON.stringify({ fingerprint: this.#fingerprint, existed: rows.map(({ exists }) => exists) }),
    )
    comparisons.push(
      { key: this.#key, version: absent },
      ...rows.map(({ version }, i) => ({ key: keys[i]!, version })),
    )
    operations.push({ kind: 'put', key: this.#key, value, ttlMs: RECEIPT_RETENTION_MS })
  }
}
