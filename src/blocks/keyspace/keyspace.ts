// Long because it is the public class of a keyspace: each method checks its arguments and documents its guarantee.

import { compareBytes, equalBytes, prefixEnd } from '../../foundation/bytes.ts'
import { checkNames, checkOptions } from '../../foundation/check-names.ts'
import { DureError } from '../../foundation/errors.ts'
import { internal } from '../../foundation/internal.ts'
import { described } from '../../foundation/text/described.ts'
import { type Cursor, cursorFromText } from '../../ports/key-value/cursor.ts'
import { getEach } from '../../ports/key-value/get-each.ts'
import type {
  CallOptions,
  Deleted,
  Expiry,
  KeyRange,
  KeyValueStore,
  Operation,
  PutOptions,
  ReadLevel,
  ReadOptions,
  SessionOptions,
  Transaction,
  WriteOptions,
  Written,
} from '../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import {
  callNames,
  checkTransactionNames,
  notInCommitOptions,
  notInWrites,
  readNames,
  sessionNames,
} from '../../ports/key-value/names.ts'
import { requireGuarantee } from '../../ports/key-value/require-guarantee.ts'
import type { RowSearch } from '../../ports/key-value/search/row-search.ts'
import type { SqlCallOptions } from '../../ports/key-value/sql-transaction.ts'
import {
  validateCommitOptions,
  validateLevel,
  validateTransactionShape,
} from '../../ports/key-value/validation.ts'
import { absent, type Version } from '../../ports/key-value/version.ts'
import type { Change } from '../../ports/key-value/watch.ts'
import { inSpan, inSpanOfLoop } from '../../tracing/in-span.ts'
import { type AdmittedKind, admit } from '../core/admission/admit.ts'
import { putInBurst } from '../core/admission/commit-in-burst.ts'
import type { BlockContext } from '../core/block-context.ts'
import { scopedKey } from '../core/key-scope.ts'
import { inFlight } from '../core/monitor.ts'
import { isDureTx, sqlTransactionOf } from '../core/orm-adapters/open-transaction.ts'
import { settingsOf } from './create-keyspace.ts'
import { decodeEntry, type Entry } from './entry.ts'
import type { IndexSet } from './indexes/index-set.ts'
import { IndexedWrites } from './indexes/indexed-writes.ts'
import { KeyspaceIndex } from './indexes/keyspace-index.ts'
import { declaredIndexOf, dropUndeclaredIndex, openIndexes } from './indexes/open-indexes.ts'
import type { UniqueGuard } from './indexes/unique-guard.ts'
import { checkKeyspace, decodeKey, encodeBound, encodeKey } from './key-codec.ts'
import { keyspaceReads, keyspaceWrites } from './keyspace-calls.ts'
import { type KeyspaceGuarantees, keyspaceGuarantees } from './keyspace-guarantees.ts'
import {
  checkWatchRange,
  codecOf,
  commitNames,
  joinedPutNames,
  joinedWriteNames,
  type KeyspaceJoinOptions,
  type KeyspaceOptions,
  keyspaceWatchNames,
  listNames,
  notInList,
  notInWatch,
  optionNames,
} from './keyspace-options.ts'
import { type KeyspaceChange, KeyspaceWatch, type KeyspaceWatchOptions } from './keyspace-watch.ts'
import type { ListedEntry, ListOptions } from './list-options.ts'
import { type AnyQuery, type QueryOptions, type QueryPage, runQuery } from './query/query.ts'
import { queryIndex } from './query/query-index.ts'
import { queryStored } from './query/query-stored.ts'
import { readBySchema } from './read-by-schema.ts'
import type { StandardSchema } from './standard-schema.ts'
import { withUnknownFields } from './unknown-fields.ts'
import { checkOnUnreadable, type OnUnreadable, unreadableError } from './unreadable-entry.ts'
import { RecordedChanges, type ValueChanges } from './value-changes.ts'
import { encodeJson, jsonSchemaOf, type ValueCodec } from './value-codec.ts'
import { type KeyWrite, runInOrder, sendAfterYield, sendInOrder } from './write-order.ts'

// biome-ignore lint/suspicious/noExplicitAny: `Keyspace<Value>` must accept a keyspace with any indexes
export type AnyIndexes = any

/** The internal interface that other blocks use to encode a keyspace's keys and values. */
export interface KeyspaceHandle<Value> {
  readonly store: KeyValueStore
  /** Undefined if the keyspace declares no indexes. */
  readonly indexes: IndexSet | undefined
  /** Checks the puts of a keyspace that declares no indexes. */
  readonly guard: UniqueGuard | undefined
  /** The schema of values that are stored as JSON. */
  readonly schema: StandardSchema<Value> | undefined
  key(key: string): Uint8Array
  /** Converts a key of the store back to the keyspace's string key; the inverse of `key`. */
  nameOf(stored: Uint8Array): string
  range(part: { readonly prefix?: string; readonly from?: string; readonly to?: string }): KeyRange
  encode(value: Value): Uint8Array | Promise<Uint8Array>
  /** Decodes a value, or throws `corrupt`. Returns a promise if the schema is asynchronous. */
  read(key: string, bytes: Uint8Array): Value | Promise<Value>
}

/**
 * A named set of typed values with string keys, and its own choice of consistency.
 *
 * ```ts
 * const accounts = dure.keyspace<Account>('accounts', { consistency: 'strong' })
 * const alice = await accounts.get('alice')
 * await accounts.put('alice', { ...alice.value, balance: 90 }, { ifVersion: alice.version })
 * ```
 *
 * Guarantees and errors are those of `KeyValueStore`. A stored value that the codec cannot read is `corrupt`.
 */
export class Keyspace<Value, Indexes = AnyIndexes, SchemaInput = never> {
  readonly name: string
  readonly #store: KeyValueStore
  #handle: KeyspaceHandle<Value> | undefined
  readonly #codec: ValueCodec<Value>
  /** Whether values are plain JSON, without a schema or a custom codec. */
  readonly #isPlain: boolean
  readonly #isJson: boolean
  readonly #schema: StandardSchema<Value> | undefined
  /** Like `#schema`, unless the codec is the application's own. */
  readonly #jsonSchema: StandardSchema<Value> | undefined
  readonly #consistency: ReadLevel | undefined
  readonly #context: BlockContext | undefined
  readonly #readKind: AdmittedKind
  readonly #writeKind: AdmittedKind
  readonly #indexes: IndexSet | undefined
  readonly #guard: UniqueGuard | undefined
  /** The target of writes: the store itself, or a wrapper that also updates the indexes if the keyspace has any. */
  readonly #writes: Pick<KeyValueStore, 'put' | 'delete' | 'commit'>

  /** `context` is required only for a keyspace with indexes, which use its clock and its logger. */
  constructor(
    store: KeyValueStore,
    name: string,
    options: KeyspaceOptions<Value, Indexes> = {},
    context?: BlockContext,
  ) {
    checkKeyspace(name)
    checkNames('the options of a keyspace', options as KeyspaceOptions<unknown>, optionNames)
    this.name = name
    this.#store = store
    this.#codec = codecOf(options)
    this.#isJson = options.codec === undefined
    this.#isPlain = this.#isJson && options.schema === undefined
    // Use the codec's `schema` only if it is a Standard Schema. A custom codec may have an unrelated property of that
    // name.
    this.#schema = this.#codec.schema?.['~standard'] && this.#codec.schema
    this.#jsonSchema = options.schema ?? jsonSchemaOf(options.codec)
    this.#consistency = options.consistency
    validateLevel(this.#consistency)
    requireGuarantee(store.guarantees, { read: this.#consistency === 'eventual' ? 'eventual' : 'strong' })
    this.#context = context
    this.#readKind = keyspaceReads(name)
    this.#writeKind = keyspaceWrites(name)
    const { set, guard } = openIndexes(context, name, options, {
      read: (key, bytes) => this.#decodeOrThrow(key, bytes),
      readWithoutSchema: (bytes) => this.#codec.decode(bytes),
    })
    this.#indexes = set
    this.#guard = guard
    this.#writes = this.#indexes === undefined ? store : new IndexedWrites(this.#indexes)
  }

  /** Returns the read levels of this keyspace, and whether it supports conditional writes. This reads the store. */
  async guarantees(options?: CallOptions): Promise<KeyspaceGuarantees> {
    checkOptions('keyspace.guarantees', options, callNames)
    return keyspaceGuarantees(this.#store.guarantees, await settingsOf(this.#store, this.name, options))
  }

  async get(key: string, options?: ReadOptions): Promise<Entry<Value>> {
    checkOptions('keyspace.get', options, readNames)
    const stored = await this.#inSpan('get', () => {
      const encoded = this.#key(key)
      return this.#admit(this.#readKind, this.#readOptions(options), (left) => this.#store.get(encoded, left))
    })
    return decodeEntry(stored, (bytes) => this.#decodeOrThrow(key, bytes))
  }

  /**
   * Reads any number of keys in few requests, and returns their entries in the same order.
   *
   * ```ts
   * const [alice, bob] = await accounts.getMany(['alice', 'bob'])
   * ```
   *
   * Guarantee: that of `get` for each key. To read the keys from one snapshot, use `dure.transact`.
   */
  async getMany(keys: readonly string[], options?: ReadOptions): Promise<Entry<Value>[]> {
    if (!Array.isArray(keys)) refuseArgument(`the keys are ${described(keys)}`, 'pass an array of strings')
    checkOptions('keyspace.getMany', options, readNames)
    // The caller may modify its array while the read runs.
    const names = [...keys]
    const encoded = names.map((key) => this.#key(key))
    const found = await this.#inSpan('getMany', () =>
      this.#admit(this.#readKind, this.#readOptions(options), (left) => getEach(this.#store, encoded, left)),
    )
    return Promise.all(
      found.map((stored, i) => decodeEntry(stored, (bytes) => this.#decodeOrThrow(names[i]!, bytes))),
    )
  }

  /** Writes a value. With `ttlMs` or a `lease` the entry expires; otherwise it is permanent. */
  put(key: string, value: Value | SchemaInput, options?: PutOptions & KeyspaceJoinOptions): Promise<Written> {
    return this.#inFlight('keyspace.put', this.#put(key, value, options))
  }

  async #put(
    key: string,
    value: Value | SchemaInput,
    options?: PutOptions & KeyspaceJoinOptions,
  ): Promise<Written> {
    checkOptions('keyspace.put', options, joinedPutNames, notInWrites)
    const stored = this.#key(key)
    const call = this.#writeOptions(options)
    const encoding = this.#isPlain
      ? encodeJson(value)
      : this.#encode(stored, value, options ?? {}, call as SqlCallOptions)
    const send = (bytes: Uint8Array, left: typeof call): Promise<Written> =>
      this.#inSpan('put', () =>
        this.#admitWrite({ hasPut: true, tx: options?.tx }, left, (rest) =>
          this.#context === undefined || this.#indexes !== undefined
            ? this.#writes.put(stored, bytes, rest)
            : putInBurst(this.#context, this.#writeKind, { key: stored, value: bytes }, rest),
        ),
      )
    return this.#inOrder({
      keyspace: this.name,
      key,
      verb: 'put',
      request: encoding,
      call,
      tx: options?.tx,
      send,
    })
  }

  /**
   * Changes a counter or a set (a CRDT), in a keyspace that was created for that type. The function does not see the
   * current value; it only records operations.
   *
   * ```ts
   * await likes.update('post-7', (count) => count.add(1))
   * ```
   *
   * Guarantee: concurrent updates are merged, including those from both sides of a network partition. After an
   * `unknown` outcome the update may have been applied, and it is not retried.
   */
  async update(
    key: string,
    change: (value: ValueChanges) => unknown,
    options?: SessionOptions,
  ): Promise<Written> {
    if (typeof change !== 'function') {
      throw new DureError(
        'invalid',
        `the change is ${described(change)}: pass a function such as (count) => count.add(1)`,
      )
    }
    if ((options as PutOptions | undefined)?.ttlMs !== undefined) {
      throw new DureError(
        'unsupported',
        'update got ttlMs, but counters and sets cannot expire: omit it, or put values into a keyspace created with conflicts newest',
      )
    }
    checkOptions('keyspace.update', options, sessionNames)
    validateCommitOptions(options)
    if (this.#store.update === undefined) {
      throw new DureError(
        'unsupported',
        `the engine ${this.#store.guarantees.engine} does not support counters or sets`,
      )
    }
    const recorded = new RecordedChanges()
    change(recorded)
    return this.#inSpan('update', () => {
      const stored = this.#key(key)
      return this.#admit(this.#writeKind, this.#writeOptions(options), (left) =>
        this.#store.update!(stored, recorded.changes, left),
      )
    })
  }

  async delete(key: string, options?: WriteOptions & KeyspaceJoinOptions): Promise<Deleted> {
    checkOptions('keyspace.delete', options, joinedWriteNames, notInWrites)
    const write = (): Promise<Deleted> => {
      const stored = this.#key(key)
      const call = this.#writeOptions(options)
      const send = (request: Uint8Array, left: typeof call): Promise<Deleted> =>
        this.#admitWrite({ hasPut: false, tx: options?.tx }, left, (rest) =>
          this.#writes.delete(request, rest),
        )
      return this.#inOrder({
        keyspace: this.name,
        key,
        verb: 'delete',
        request: stored,
        call,
        tx: options?.tx,
        send,
      })
    }
    return this.#inFlight('keyspace.delete', this.#inSpan('delete', write))
  }

  /**
   * Iterates over the entries of one snapshot, in key order (by UTF-8 bytes).
   *
   * ```ts
   * const onUnreadable = ({ key, error }: UnreadableEntry) => console.warn(key, error.message)
   * for await (const { key, value } of config.list({ prefix: 'flags/', onUnreadable })) flags.set(key, value)
   * ```
   */
  list(options: ListOptions = {}): AsyncIterable<ListedEntry<Value>> {
    return inSpanOfLoop(`list ${this.name}`, this.#list(options))
  }

  /**
   * Returns one page of the matching entries, sorted. With `select`, values contain only the selected fields.
   *
   * ```ts
   * const { entries, next } = await products.query({ where: 'price < 20', sort: 'createdAt:desc', limit: 20 })
   * ```
   *
   * Guarantee: each page has the guarantees of `list`. With `sort`, a query scans all entries under its `prefix`. A
   * cluster's nodes do that, unless `where` is a function or the keyspace has a schema or a codec. With `index`, a query
   * reads the rows in the order of that index until the page is full, with the guarantees of `KeyspaceIndex`.
   */
  query<Field extends keyof Value & string>(
    options: QueryOptions<Value, Indexes> & { readonly select: readonly Field[] },
  ): Promise<QueryPage<Pick<Value, Field>>>
  query(options?: QueryOptions<Value, Indexes>): Promise<QueryPage<Value>>
  query(given: object = {}): Promise<QueryPage<unknown>> {
    const options: AnyQuery<Value> = given
    return this.#inSpan('query', async () => {
      const choice = options?.index
      const schema = this.#isJson ? this.#schema : undefined
      if (choice === undefined && schema !== undefined && typeof options?.where === 'string') {
        const stored = new Keyspace<Value>(this.#store, this.name, { consistency: this.#consistency })
        return queryStored({ name: this.name, schema }, (...args) => stored.#list(...args), options)
      }
      if (choice === undefined) return runQuery((...args) => this.#list(...args), options)
      const index = declaredIndexOf(
        this.#indexes,
        this.name,
        typeof choice === 'object' ? choice?.name : choice,
      )
      return queryIndex(this.#indexes!, index, (listing) => this.#list(listing), options)
    })
  }

  /**
   * Returns one of the indexes that the option `indexes` declares.
   *
   * ```ts
   * const users = dure.keyspace('users', { schema, indexes: { email: { by: (user) => user.email, unique: true } } })
   * const { key, value } = await users.index('email').get('a@example.com')
   * ```
   */
  index<Name extends keyof Indexes & string>(name: Name): KeyspaceIndex<Value, Indexes[Name]> {
    const index = declaredIndexOf(this.#indexes, this.name, name)
    return new KeyspaceIndex(this.#indexes!, index)
  }

  /**
   * Deletes a stored index and its entries, and returns whether it existed. Remove its declaration from every program
   * first, because a process that declares it builds it again. The call has no timeout by default.
   */
  dropIndex(name: string, options?: CallOptions): Promise<boolean> {
    return dropUndeclaredIndex(
      { context: this.#context, keyspace: this.name, set: this.#indexes },
      name,
      options,
    )
  }

  async *#list(
    options: ListOptions,
    onMissing?: (partition: number) => void,
    search?: RowSearch,
  ): AsyncIterable<ListedEntry<Value>> {
    checkNames('the options of a list', options, listNames, notInList)
    const { prefix, from, to, onUnreadable, ...range } = options
    if (prefix !== undefined && to !== undefined) {
      throw new DureError('invalid', 'list cannot combine `prefix` and `to`: choose one of them')
    }
    checkOnUnreadable(onUnreadable)
    const args = [this.#range(prefix, from, to), this.#readOptions(range)] as const
    // Nodes see the stored JSON, whereas a schema or a codec may give the query other values.
    const found = search && this.#isPlain ? this.#store.search?.(search, ...args, onMissing) : undefined
    const rows = found ?? (onMissing && this.#store.partialRange?.(...args, onMissing))
    for await (const row of rows ?? this.#store.range(...args)) {
      const { key } = decodeKey(row.key)
      const { version } = row
      let value: Value
      let siblings: Value[] | undefined
      try {
        const read = this.#decode(row.value)
        value = read instanceof Promise ? await read : read
        if (row.siblings) siblings = await Array.fromAsync(row.siblings, (bytes) => this.#decode(bytes))
      } catch (cause) {
        const error = unreadableError(this.name, key, cause, this.#cursorAfter(key, row.key))
        if (onUnreadable === undefined) throw error
        await onUnreadable({ key, bytes: row.value, version, error })
        continue
      }
      yield siblings === undefined ? { key, value, version } : { key, value, version, siblings }
    }
  }

  /**
   * Streams the changes to the keyspace, or to a prefix or a range of it, after a cursor or from now on.
   *
   * ```ts
   * for await (const change of config.watch({ prefix: 'flags/', from: cursor, signal })) console.log(change.key)
   * ```
   *
   * Guarantee: every change is delivered once and in order, as with `KeyValueStore.watch`.
   */
  watch(options: KeyspaceWatchOptions = {}): KeyspaceWatch<Value> {
    checkNames('the options of a watch', options, keyspaceWatchNames, notInWatch)
    const { prefix, range, onUnreadable, ...rest } = options
    if (prefix !== undefined && range !== undefined) {
      throw new DureError('invalid', 'watch cannot combine `prefix` and `range`: choose one of them')
    }
    if (range !== undefined) checkWatchRange(range)
    checkOnUnreadable(onUnreadable)
    const watch = this.#store.watch(this.#range(prefix, range?.from, range?.to), rest)
    // The span covers only the start of the watch, because a watch may outlive its trace. An error is ignored here,
    // because iterating over the watch throws it too.
    this.#inSpan('watch', () => watch.ready).catch(() => undefined)
    return new KeyspaceWatch(watch, (change) => this.#decodeChange(change, onUnreadable), rest.from)
  }

  /** Applies several changes atomically, with the guarantees of `KeyValueStore.commit`. */
  commit(changes: KeyspaceTransaction<Value | SchemaInput>, options?: SessionOptions & KeyspaceJoinOptions) {
    return this.#inFlight('keyspace.commit', this.#commit(changes, options))
  }

  async #commit(
    changes: KeyspaceTransaction<Value | SchemaInput>,
    options?: SessionOptions & KeyspaceJoinOptions,
  ) {
    checkTransactionNames(changes)
    validateTransactionShape(changes)
    checkOptions('keyspace.commit', options, commitNames, notInCommitOptions)
    if ((changes as Pick<Transaction, 'ranges'>).ranges !== undefined) {
      throw new DureError('invalid', 'keyspace.commit cannot compare ranges: use `dure.store.commit`')
    }
    const call = this.#writeOptions(options)
    const versionOf = (key: string) => changes.comparisons?.find((each) => each.key === key)?.version
    const transaction: Transaction = {
      ...(changes.idempotencyKey !== undefined && {
        idempotencyKey: scopedKey('store', changes.idempotencyKey),
      }),
      comparisons: (changes.comparisons ?? []).map(({ key, version }) => ({ key: this.#key(key), version })),
      operations: await Promise.all(
        changes.operations.map((each) => this.#operation(each, versionOf(each.key), call as SqlCallOptions)),
      ),
    }
    const hasPut = transaction.operations.some(({ kind }) => kind === 'put')
    return this.#inSpan('commit', () =>
      this.#admitWrite({ hasPut, tx: options?.tx }, call, (left) => this.#writes.commit(transaction, left)),
    )
  }

  /** @internal */
  get [internal](): KeyspaceHandle<Value> {
    this.#handle ??= {
      store: this.#store,
      indexes: this.#indexes,
      guard: this.#guard,
      schema: this.#jsonSchema,
      key: (key) => this.#key(key),
      nameOf: (stored) => decodeKey(stored).key,
      range: ({ prefix, from, to }) => this.#range(prefix, from, to),
      encode: (value) => (this.#isPlain ? encodeJson(value) : this.#codec.encode(value)),
      read: (key, bytes) => this.#decodeOrThrow(key, bytes),
    }
    return this.#handle
  }

  /**
   * Copies the options of a write, and converts `tx` to an SQL transaction that the store can join. An unusable `tx`
   * throws instead of being ignored, because the write would otherwise survive the caller's rollback.
   */
  #writeOptions<Options extends object>(options: Options | undefined): Options | undefined {
    if (options === undefined) return options
    const { tx, idempotencyKey } = options as KeyspaceJoinOptions & WriteOptions
    const copy = { ...options, ...(idempotencyKey && { idempotencyKey: scopedKey('store', idempotencyKey) }) }
    // A store that cannot join SQL transactions also takes `null` or `false` for no transaction.
    if (tx === undefined || (!tx && this.#store.guarantees.sqlTransactions !== true)) return copy
    if (isDureTx(tx))
      refuseArgument('a keyspace was given the tx of dure.transact', 'use tx.put or tx.delete')
    return { ...copy, tx: sqlTransactionOf(tx, this.#store) }
  }

  #inOrder<Options extends WriteOptions, Result>(write: KeyWrite<Options, Result>): Promise<Result> {
    if (this.#context === undefined) return sendAfterYield(this.#store, write)
    if (this.#indexes !== undefined) return runInOrder(this.#context, write)
    return this.#isPlain ? sendAfterYield(this.#store, write) : sendInOrder(this.#context, write)
  }

  #inFlight<Result>(name: string, call: Promise<Result>): Promise<Result> {
    return this.#context === undefined ? call : inFlight(this.#context, name, call)
  }

  #admit<Options extends CallOptions | undefined, Result>(
    kind: AdmittedKind,
    options: Options,
    send: (options: Options) => Promise<Result>,
  ): Promise<Result> {
    return this.#context === undefined ? send(options) : admit(this.#context, kind, options, send)
  }

  #admitWrite<Options extends CallOptions | undefined, Result>(
    write: Parameters<UniqueGuard['send']>[0],
    options: Options,
    send: (options: Options) => Promise<Result>,
  ): Promise<Result> {
    const guard = this.#guard
    return this.#admit(this.#writeKind, options, guard ? (left) => guard.send(write, left, send) : send)
  }

  /** Adds a span to the current trace. A single read or write does not start a trace. */
  #inSpan<Result>(verb: string, run: () => Promise<Result>): Promise<Result> {
    return inSpan({}, { name: `${verb} ${this.name}` }, run)
  }

  /** A write that depends on a version follows a read, so it keeps the stored fields that the schema hid from that read. */
  #encode(
    key: Uint8Array,
    value: unknown,
    read: Pick<PutOptions, 'ifVersion' | 'replaces'>,
    call: SqlCallOptions | undefined,
  ) {
    const encoding = this.#codec.encode(value as Value)
    const schema = this.#jsonSchema
    const followsRead = read.replaces !== undefined || (read.ifVersion ?? absent) !== absent
    if (schema === undefined || !followsRead) return encoding
    const { signal, timeoutMs, tx } = call ?? {}
    return Promise.resolve(encoding).then(async (bytes) => {
      const stored = await this.#admit(this.#readKind, { signal, timeoutMs, ...(tx && { tx }) }, (left) =>
        this.#store.get(key, left),
      )
      // Another version is merged too, so that a retry with an idempotency key sends the same bytes.
      let merged = bytes
      for (const each of stored.exists ? (stored.siblings ?? [stored.value]) : [])
        merged = await withUnknownFields(schema, each, merged)
      return merged
    })
  }

  async #operation(
    operation: KeyspaceOperation<unknown>,
    ifVersion: Version | undefined,
    call: SqlCallOptions | undefined,
  ): Promise<Operation> {
    const key = this.#key(operation.key)
    if (operation.kind === 'delete') return { kind: 'delete', key }
    if ((operation.kind as Operation['kind']) === 'append') {
      throw new DureError('invalid', 'keyspace.commit cannot append: use `dure.store.commit`')
    }
    const { ttlMs, lease } = operation
    return {
      kind: 'put',
      key,
      value: await this.#encode(key, operation.value, { ifVersion }, call),
      ...(ttlMs !== undefined && { ttlMs }),
      ...(lease !== undefined && { lease }),
    }
  }

  #key(key: string): Uint8Array {
    if (key === '')
      throw new DureError(
        'invalid',
        `keyspace ${this.name}: the key is empty: a key needs at least one character`,
      )
    return encodeKey(this.name, key)
  }

  #readOptions<Options extends ReadOptions>(options: Options | undefined): Options | ReadOptions {
    const consistency = options?.consistency ?? this.#consistency
    return { ...options, consistency }
  }

  #range(prefix: string | undefined, from: string | undefined, to: string | undefined): KeyRange {
    const first = encodeBound(this.name, prefix === undefined ? '' : prefix, 'prefix')
    const end = to === undefined ? prefixEnd(first)! : encodeBound(this.name, to, 'bound "to"')
    if (from === undefined) return { from: first, to: end }
    const start = encodeBound(this.name, from, 'bound "from"')
    if (prefix === undefined) return { from: start, to: end }
    // `from` is clamped to the range of the prefix.
    if (compareBytes(start, first) < 0) return { from: first, to: end }
    return { from: compareBytes(start, end) < 0 ? start : end, to: end }
  }

  /**
   * Returns the cursor that resumes a listing just after this key. Returns undefined if the stored key is not valid
   * UTF-8, because cursors are strings and cannot express that position.
   */
  #cursorAfter(key: string, stored: Uint8Array): Cursor | undefined {
    return equalBytes(encodeKey(this.name, key), stored) ? cursorFromText(`${key}\0`) : undefined
  }

  #decodeChange(
    change: Change,
    onUnreadable: OnUnreadable | undefined,
  ): KeyspaceChange<Value> | undefined | Promise<KeyspaceChange<Value> | undefined> {
    const { key } = decodeKey(change.key)
    if (change.kind === 'delete') return { ...change, key }
    const refuse = async (cause: unknown): Promise<undefined> => {
      const error = unreadableError(this.name, key, cause, change.cursor)
      if (onUnreadable === undefined) throw error
      await onUnreadable({ key, bytes: change.value, version: change.version, error })
    }
    try {
      const value = this.#decode(change.value)
      if (!(value instanceof Promise)) return { ...change, key, value }
      return value.then((read) => ({ ...change, key, value: read }), refuse)
    } catch (cause) {
      return refuse(cause)
    }
  }

  #decodeOrThrow(key: string, bytes: Uint8Array): Value | Promise<Value> {
    const refuse = (cause: unknown): never => {
      throw unreadableError(this.name, key, cause)
    }
    try {
      const read = this.#decode(bytes)
      return read instanceof Promise ? read.catch(refuse) : read
    } catch (cause) {
      return refuse(cause)
    }
  }

  /**
   * Decodes a stored value, and applies the schema if there is one. Returns a promise if the schema is asynchronous.
   */
  #decode(bytes: Uint8Array): Value | Promise<Value> {
    const stored = this.#codec.decode(bytes)
    return this.#schema === undefined ? stored : readBySchema(this.#schema, stored)
  }
}

export type KeyspaceOperation<Value> =
  | ({ readonly kind: 'put'; readonly key: string; readonly value: Value } & Expiry)
  | { readonly kind: 'delete'; readonly key: string }

export interface KeyspaceTransaction<Value> {
  readonly comparisons?: readonly { readonly key: string; readonly version: Version }[]
  readonly operations: readonly KeyspaceOperation<Value>[]
  readonly idempotencyKey?: string | undefined
}
