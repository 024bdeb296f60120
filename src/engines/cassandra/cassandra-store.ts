import { equalBytes } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import { allowsStaleRead } from '../../ports/key-value/allows-stale-read.ts'
import type { Guarantees } from '../../ports/key-value/guarantees.ts'
import type {
  CallOptions,
  CommitResult,
  Deleted,
  KeyRange,
  KeyValueStore,
  PutOptions,
  RangeOptions,
  ReadOptions,
  Stored,
  StoredRow,
  Transaction,
  WriteOptions,
  Written,
} from '../../ports/key-value/key-value-store.ts'
import type { ScanOptions, UnorderedScans } from '../../ports/key-value/scan-range.ts'
import {
  validateCloseOptions,
  validateCommitOptions,
  validateKey,
  validatePutOptions,
  validateRange,
  validateReadOptions,
  validateTransaction,
  validateValue,
  validateWriteOptions,
} from '../../ports/key-value/validation.ts'
import { absent, type Version } from '../../ports/key-value/version.ts'
import { aborted, type Call, Calls } from '../core/call.ts'
import { BLOCK_ROW, entityOfRange, isAlwaysEmpty } from './entities.ts'
import { entityDeletion, readEntity } from './entity-range.ts'
import { type ConsistencyLevel, levelOf, type Settings } from './options.ts'
import { PageLimit } from './pages.ts'
import { BUCKET_CONCURRENCY, readRange } from './range.ts'
import { readRow, storedOf } from './rows.ts'
import type { Session, Statement } from './session.ts'
import { scanEntities, scanRows, type TokenScan } from './token-scan.ts'
import { nextTimestamp, rangeDeletions, type Write, writeConditionally, writeLastWins } from './writes.ts'

const CLOSE_TIMEOUT_MS = 2_000
const isOwnLease = (): boolean => false

/** Implements `KeyValueStore` on Cassandra, with single-key operations only. */
export class CassandraStore implements KeyValueStore, UnorderedScans {
  readonly guarantees: Guarantees
  /** Only in last-write-wins mode: a plain delete would bypass Paxos, and let versions repeat. */
  readonly eraseRange?: (range: KeyRange, options?: CallOptions) => Promise<void>
  /** Only with `partitionAt`, where `range` stays within one entity. */
  readonly scanUnordered?: (range: KeyRange, options?: ScanOptions) => AsyncIterable<StoredRow>
  readonly #session: Session
  readonly #levels: Settings['levels']
  readonly #calls = new Calls('no Cassandra node responded')
  #closing: Promise<void> | undefined

  constructor(session: Session) {
    this.#session = session
    this.#levels = session.settings.levels
    this.guarantees = {
      engine: 'cassandra',
      read: this.#levels === undefined ? 'strong' : 'eventual',
      // By default Cassandra acknowledges before syncing, and syncs its commit log every ten seconds.
      durability: 'memory',
      idempotentRetries: false,
      commit: 'key',
      watch: false,
      leases: false,
    }
    const level = this.#levels?.write
    if (level !== undefined) this.eraseRange = (range, options) => this.#eraseRange(range, level, options)
    if (session.settings.partitionAt !== undefined)
      this.scanUnordered = (range, options) => this.#scan(range, options)
  }

  async get(key: Uint8Array, options?: ReadOptions): Promise<Stored> {
    validateKey(key)
    validateReadOptions(options)
    const level = this.#readLevel(options)
    return storedOf(await this.#calls.run(options, (call) => readRow(this.#session, call, key, level)))
  }

  async put(key: Uint8Array, value: Uint8Array, options: PutOptions = {}): Promise<Written> {
    validateKey(key)
    validateValue(value)
    validatePutOptions(options, isOwnLease)
    refuseExtras({ ...options, key })
    const write = { key, value: Buffer.from(value), ttlMs: options.ttlMs }
    const level = this.#levels?.write
    if (level === undefined || options.ifVersion !== undefined)
      return { version: (await this.#writeOne(write, options)).version }
    // A put does not report whether the key existed, so in last-write-wins mode it can write without reading first.
    return {
      version: await this.#calls.run(options, (call) => writeLastWins(this.#session, call, write, level)),
    }
  }

  async delete(key: Uint8Array, options: WriteOptions = {}): Promise<Deleted> {
    validateKey(key)
    validateWriteOptions(options)
    refuseExtras(options)
    return { existed: (await this.#writeOne({ key, value: null }, options)).existed[0]! }
  }

  async *range(range: KeyRange, options: RangeOptions = {}): AsyncIterable<StoredRow> {
    validateRange(range, options)
    const level = this.#readLevel(options)
    const execute = (statement: Statement) => this.#execute(statement, options)
    const { settings } = this.#session
    const scan = { execute, settings, level, options, pageLimit: new PageLimit(options.pageSize) }
    if (settings.partitionAt === undefined) return yield* readRange(scan, range)
    // Pages are taken apart only here, because each generator that a row passes through costs several promises.
    for await (const rows of readEntity(scan, range, settings.partitionAt)) {
      for (const row of rows) {
        if (options.signal?.aborted) throw aborted(options.signal)
        yield row
      }
    }
  }

  async commit(transaction: Transaction, options?: CallOptions): Promise<CommitResult> {
    validateTransaction(transaction, isOwnLease)
    validateCommitOptions(options)
    refuseExtras(transaction)
    const { comparisons = [], ranges = [], operations } = transaction
    const [key, ...others] = [...comparisons, ...operations].map((each) => each.key)
    const [operation] = operations
    if (operation?.kind === 'append') refuse('appends')
    if (ranges.length > 0 || others.some((other) => !equalBytes(other, key!)))
      refuse('commits of several keys')
    if (operation?.kind === 'put') refuseExtras(operation)
    const expected = comparisons.map(({ version }) => version)
    return this.#calls.run(options, async (call) => {
      if (key === undefined) return { committed: true, version: absent, existed: [] }
      if (operation === undefined) return this.#compare(call, key, expected)
      if (operation.kind === 'delete') return this.#write(call, { key, value: null }, expected)
      return this.#write(call, { key, value: Buffer.from(operation.value), ttlMs: operation.ttlMs }, expected)
    })
  }

  watch(): never {
    refuse('watches')
  }

  async cursor(): Promise<never> {
    refuse('watches')
  }

  async lease(): Promise<never> {
    refuse('leases')
  }

  async close(options?: { readonly timeoutMs?: number }): Promise<void> {
    validateCloseOptions(options)
    this.#closing ??= this.#calls
      .close(options?.timeoutMs ?? CLOSE_TIMEOUT_MS)
      .then(() => this.#session.close())
    return this.#closing
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  #execute(statement: Statement, options: CallOptions | undefined) {
    return this.#calls.run(options, (call) => this.#session.execute(call, statement))
  }

  async *#scan(range: KeyRange, options: ScanOptions = {}): AsyncIterable<StoredRow> {
    validateRange(range, options)
    const level = this.#readLevel(options)
    // A lightweight transaction is acknowledged once a quorum has applied it, so a QUORUM read sees it.
    const scan = this.#tokenScan(level === 'serial' ? 'quorum' : level, options)
    if (!isAlwaysEmpty(range)) yield* scanRows(scan, range)
  }

  #tokenScan(level: ConsistencyLevel, options: ScanOptions): TokenScan {
    const resultOf = (statement: Statement) =>
      this.#calls.run(options, (call) => this.#session.resultOf(call, statement))
    return { resultOf, settings: this.#session.settings, level, options }
  }

  /** Yields the statements that delete a range. They share one timestamp, so keys that are written meanwhile stay. */
  async *#deletions(
    range: KeyRange,
    level: ConsistencyLevel,
    options: CallOptions,
  ): AsyncIterable<Statement[]> {
    const { settings } = this.#session
    if (settings.partitionAt === undefined) return yield rangeDeletions(settings, range, level)
    if (isAlwaysEmpty(range)) return
    const write = { timestamp: nextTimestamp(), level }
    // A range within one entity needs no scan, which that entity's tombstones could abort.
    const only = entityOfRange(range, settings.partitionAt)
    const scan = this.#tokenScan(this.#readLevel(), options)
    for await (const entities of only ? [[only]] : scanEntities(scan, range))
      yield entities.map((entity) => entityDeletion(settings, entity, range, write))
  }

  async #eraseRange(range: KeyRange, level: ConsistencyLevel, options: CallOptions = {}): Promise<void> {
    validateRange(range, options)
    try {
      for await (const statements of this.#deletions(range, level, options))
        while (statements.length > 0)
          await Promise.all(
            statements.splice(0, BUCKET_CONCURRENCY).map((each) => this.#execute(each, options)),
          )
    } catch (cause) {
      if (!(cause instanceof DureError)) throw cause
      // Even if this bucket's deletion failed, those of other buckets may have taken effect.
      throw new DureError(cause.code, cause.message, {
        cause,
        retryable: cause.retryable,
        outcome: 'unknown',
      })
    }
  }

  #readLevel(options: ReadOptions = {}): ConsistencyLevel {
    if (this.#levels === undefined) return allowsStaleRead(options) ? 'one' : 'serial'
    const { consistency = 'eventual', session, read } = options
    if (consistency !== 'eventual') refuseIfLastWriteWins(`a ${consistency} read`)
    if (session !== undefined) refuseIfLastWriteWins('a read in a session')
    if (read !== undefined) return levelOf('read', read, this.#session.settings)
    return this.#levels.read
  }

  async #writeOne(write: Write, options: WriteOptions): Promise<CommitResult & { readonly committed: true }> {
    const expected = options.ifVersion === undefined ? [] : [options.ifVersion]
    const result = await this.#calls.run(options, (call) => this.#write(call, write, expected))
    if (result.committed) return result
    throw new DureError(
      'comparison-failed',
      `the key was expected at version ${expected[0]} and has version ${result.found[0]}: read it again before you retry`,
    )
  }

  async #write(call: Call, write: Write, expected: readonly Version[]): Promise<CommitResult> {
    if (this.#levels === undefined) return writeConditionally(this.#session, call, write, expected)
    if (expected.length > 0) refuseIfLastWriteWins('a comparison')
    const { exists } = storedOf(await readRow(this.#session, call, write.key, this.#levels.read))
    const version = await writeLastWins(this.#session, call, write, this.#levels.write)
    return { committed: true, version, existed: [exists] }
  }

  async #compare(call: Call, key: Uint8Array, expected: readonly Version[]): Promise<CommitResult> {
    if (this.#levels !== undefined) refuseIfLastWriteWins('a comparison')
    const { version } = storedOf(await readRow(this.#session, call, key, 'serial'))
    if (expected.every((each) => each === version)) return { committed: true, version, existed: [] }
    return { committed: false, found: expected.map(() => version) }
  }
}

function refuseExtras({ key, idempotencyKey }: PutOptions & { readonly key?: Uint8Array }): void {
  // Reject the internal rows of building blocks such as queues. A job is a single row, so enqueueing it would succeed,
  // but no worker could ever claim it on Cassandra.
  if (key?.[0] === BLOCK_ROW) refuse('blocks other than keyspaces')
  if (idempotencyKey !== undefined) refuse('idempotency keys')
}

function refuse(what: string): never {
  throw new DureError(
    'unsupported',
    `the engine cassandra has no ${what}: it reads, writes and lists single keys. For the rest, use Dure's own nodes, PostgreSQL or etcd`,
  )
}

function refuseIfLastWriteWins(what: string): never {
  throw new DureError(
    'unsupported',
    `${what} is not supported in last-write-wins mode on Cassandra: open the store without \`write\` and \`read\``,
  )
}
