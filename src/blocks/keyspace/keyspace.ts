import { compareBytes, equalBytes, prefixEnd } from '../../foundation/bytes.ts'
import { checkNames, type Names } from '../../foundation/check-names.ts'
import { described } from '../../foundation/described.ts'
import { DureError } from '../../foundation/errors.ts'
import { internal } from '../../foundation/internal.ts'
import { type Cursor, cursorFromText } from '../../ports/key-value/cursor.ts'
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
import { notInWatches, rangeNames, readNames, watchNames } from '../../ports/key-value/names.ts'
import { requireGuarantee } from '../../ports/key-value/require-guarantee.ts'
import { validateLevel, validateTransactionShape } from '../../ports/key-value/validation.ts'
import type { Version } from '../../ports/key-value/version.ts'
import type { Change } from '../../ports/key-value/watch.ts'
import { inSpan, inSpanOfLoop } from '../../tracing/in-span.ts'
import type { OpenTransaction } from '../transaction/open-transaction.ts'
import { isDureTx, sqlTransactionOf } from '../transaction/open-transaction.ts'
import { settingsOf } from './create-keyspace.ts'
import { checkKeyspace, decodeKey, encodeBound, encodeKey } from './key-codec.ts'
import { type KeyspaceGuarantees, keyspaceGuarantees } from './keyspace-guarantees.ts'
import { type KeyspaceChange, KeyspaceWatch, type KeyspaceWatchOptions } from './keyspace-watch.ts'
import type { ListedEntry, ListOptions } from './list-options.ts'
import { type AnyQuery, type QueryOptions, type QueryPage, runQuery } from './query/query.ts'
import { readBySchema } from './read-by-schema.ts'
import type { StandardSchema } from './standard-schema.ts'
import { checkOnUnreadable, type OnUnreadable, unreadable } from './unreadable-entry.ts'
import { RecordedChanges, type ValueChanges } from './value-changes.ts'
import { encodeJson, jsonCodec, type ValueCodec, withOwnBytes } from './value-codec.ts'

export interface KeyspaceOptions<Value> {
  /**
   * What reads give unless a call says otherwise. Refused when the engine cannot promise it. `strong` unless said, and what the keyspace
   * was made for where it has no leader.
   */
  readonly consistency?: ReadLevel | undefined
  /**
   * What values are, by any library of the Standard Schema family (zod, valibot, arktype …). Applied to what is written and
   * to what is read; a transform takes effect once.
   */
  readonly schema?: StandardSchema<Value> | undefined
  /** How values become bytes: JSON unless said. Not together with `schema`: `jsonCodec` takes one. */
  readonly codec?: ValueCodec<Value> | undefined
}

const optionNames: Names<KeyspaceOptions<unknown>> = { consistency: true, schema: true, codec: true }

/** `exists: false` carries a version too, good for `ifVersion`: "must not exist". */
export type Entry<Value> =
  | {
      readonly exists: true
      readonly value: Value
      readonly version: Version
      /**
       * All values, where several were written without knowing of each other, in a keyspace that keeps them. `value` is one of them. The
       * next put settles it.
       */
      readonly siblings?: readonly Value[]
      /** In a keyspace with siblings: says which of them were read. Give the entry to the next put as `replaces`. */
      readonly context?: string
    }
  | {
      readonly exists: false
      readonly value: undefined
      readonly version: Version
      readonly context?: string
    }

const listNames: Names<ListOptions> = {
  prefix: true,
  from: true,
  to: true,
  onUnreadable: true,
  ...rangeNames,
}
const notInList = { ...notInWatches, range: 'give `from` and `to` beside the other options' }
const keyspaceWatchNames: Names<KeyspaceWatchOptions> = {
  prefix: true,
  range: true,
  onUnreadable: true,
  ...watchNames,
}
const watchRangeNames: Names<NonNullable<KeyspaceWatchOptions['range']>> = { from: true, to: true }
const notInWatch = {
  ...notInWatches,
  to: 'a part of the keys is `range: { from, to }`; `from` alone is a cursor',
}

/** What other blocks use of a keyspace: the encoding of its keys and values. */
export interface KeyspaceHandle<Value> {
  readonly store: KeyValueStore
  key(key: string): Uint8Array
  /** The inverse of `key`. */
  nameOf(stored: Uint8Array): string
  range(part: { readonly prefix?: string; readonly from?: string; readonly to?: string }): KeyRange
  encode(value: Value): Uint8Array | Promise<Uint8Array>
  /** Throws `corrupt`. A promise where the schema is asynchronous. */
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
 * Guarantees and errors are those of the key-value port. A stored value that the codec cannot read is `corrupt`.
 */
export class Keyspace<Value> {
  readonly name: string
  readonly #store: KeyValueStore
  #handle: KeyspaceHandle<Value> | undefined
  readonly #codec: ValueCodec<Value>
  /** Whether values are JSON and nothing looks at them. */
  readonly #isPlain: boolean
  readonly #schema: StandardSchema<Value> | undefined
  readonly #consistency: ReadLevel | undefined

  constructor(store: KeyValueStore, name: string, options: KeyspaceOptions<Value> = {}) {
    checkKeyspace(name)
    checkNames('the options of a keyspace', options, optionNames)
    this.name = name
    this.#store = store
    this.#codec = codecOf(options)
    this.#isPlain = options.codec === undefined && options.schema === undefined
    // A codec of the caller may have another kind of schema for itself.
    this.#schema = this.#codec.schema?.['~standard'] && this.#codec.schema
    this.#consistency = options.consistency
    validateLevel(this.#consistency)
    requireGuarantee(store.guarantees, { read: this.#consistency === 'eventual' ? 'eventual' : 'strong' })
  }

  /** Asks the store which levels of reads this keyspace has, and whether it has conditional writes. */
  async guarantees(options?: CallOptions): Promise<KeyspaceGuarantees> {
    return keyspaceGuarantees(this.#store.guarantees, await settingsOf(this.#store, this.name, options))
  }

  async get(key: string, options?: ReadOptions): Promise<Entry<Value>> {
    if (options !== undefined) checkNames('the options', options, readNames)
    const stored = await this.#inSpan('get', () => this.#store.get(this.#key(key), this.#reading(options)))
    if (!stored.exists) return stored
    const { siblings, ...rest } = stored
    const entry = { ...rest, value: await this.#readFrom(key, stored.value) }
    if (siblings === undefined) return entry
    return { ...entry, siblings: await Promise.all(siblings.map((value) => this.#readFrom(key, value))) }
  }

  /** With `ttlMs` or a `lease` the entry goes by itself; without, it stays for good. */
  async put(key: string, value: Value, options?: PutOptions): Promise<Written> {
    const stored = this.#key(key)
    const call = this.#writing(options)
    const bytes = await this.#codec.encode(value)
    return this.#inSpan('put', () => this.#store.put(stored, bytes, call))
  }

  /**
   * Changes a value that merges, in a keyspace that was made for counters or sets. The function is told nothing: it says what to do.
   *
   * ```ts
   * await likes.update('post-7', (count) => count.add(1))
   * ```
   *
   * Guarantee: what others change at the same time counts as well, on every side of a cut network. After an `unknown` outcome it may have
   * happened, and is not tried again.
   */
  async update(
    key: string,
    change: (value: ValueChanges) => unknown,
    options?: SessionOptions,
  ): Promise<Written> {
    if (typeof change !== 'function') {
      throw new DureError(
        'invalid',
        `the change is ${described(change)}: give a function, as (count) => count.add(1)`,
      )
    }
    if (this.#store.update === undefined) {
      throw new DureError(
        'unsupported',
        `the engine ${this.#store.guarantees.engine} has no values that merge`,
      )
    }
    const recorded = new RecordedChanges()
    change(recorded)
    return this.#inSpan('update', () =>
      this.#store.update!(this.#key(key), recorded.changes, this.#writing(options)),
    )
  }

  async delete(key: string, options?: WriteOptions): Promise<Deleted> {
    return this.#inSpan('delete', () => this.#store.delete(this.#key(key), this.#writing(options)))
  }

  /**
   * Entries in order of their keys (UTF-8 bytes), all of one snapshot.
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
   * One page of the entries that match, in an order. With `select`, values keep only these fields.
   *
   * ```ts
   * const { entries, next } = await products.query({ where: ({ price }) => price < 20, sort: 'createdAt:desc', limit: 20 })
   * ```
   *
   * Guarantee: as `list`, for each page. There is no index: a sorted query reads all entries under its `prefix`.
   */
  query<Field extends keyof Value & string>(
    options: QueryOptions<Value> & { readonly select: readonly Field[] },
  ): Promise<QueryPage<Pick<Value, Field>>>
  query(options?: QueryOptions<Value>): Promise<QueryPage<Value>>
  query(options: AnyQuery<Value> = {}): Promise<QueryPage<unknown>> {
    return this.#inSpan('query', () =>
      runQuery((listing, onMissing) => this.#list(listing, onMissing), options),
    )
  }

  async *#list(
    options: ListOptions,
    onMissing?: (partition: number) => void,
  ): AsyncIterable<ListedEntry<Value>> {
    checkNames('the options of a list', options, listNames, notInList)
    const { prefix, from, to, onUnreadable, ...range } = options
    if (prefix !== undefined && to !== undefined) {
      throw new DureError('invalid', 'asked to list by `prefix` and up to `to` at once: choose one of them')
    }
    checkOnUnreadable(onUnreadable)
    const asked = [this.#range(prefix, from, to), this.#reading(range)] as const
    const partial = onMissing && this.#store.partialRange?.(...asked, onMissing)
    for await (const row of partial ?? this.#store.range(...asked)) {
      const { key } = decodeKey(row.key)
      const { version } = row
      let value: Value
      try {
        const read = this.#read(row.value)
        value = read instanceof Promise ? await read : read
      } catch (cause) {
        const error = unreadable(this.name, key, cause, this.#after(key, row.key))
        if (onUnreadable === undefined) throw error
        await onUnreadable({ key, bytes: row.value, version, error })
        continue
      }
      yield { key, value, version }
    }
  }

  /**
   * The changes of the keyspace, or of the keys with a prefix, after a cursor or from now on.
   *
   * ```ts
   * for await (const change of config.watch({ prefix: 'flags/', from: cursor, signal })) console.log(change.key)
   * ```
   *
   * Guarantee: as the port's `watch`: every change, in order, once.
   */
  watch(options: KeyspaceWatchOptions = {}): KeyspaceWatch<Value> {
    checkNames('the options of a watch', options, keyspaceWatchNames, notInWatch)
    const { prefix, range, onUnreadable, ...rest } = options
    if (prefix !== undefined && range !== undefined) {
      throw new DureError('invalid', 'asked to watch a prefix and a range at once: choose one of them')
    }
    if (range !== undefined) checkWatchRange(range)
    checkOnUnreadable(onUnreadable)
    const watch = this.#store.watch(this.#range(prefix, range?.from, range?.to), rest)
    // A watch may outlive its trace, so the span covers its start. The loop throws the same error.
    this.#inSpan('watch', () => watch.ready).catch(() => undefined)
    return new KeyspaceWatch(watch, (change) => this.#typed(change, onUnreadable), rest.from)
  }

  /** Several changes as one: all or none. Guarantee: as the port's `commit`. */
  async commit(changes: KeyspaceTransaction<Value>, options?: SessionOptions) {
    validateTransactionShape(changes)
    if ((changes as Pick<Transaction, 'ranges'>).ranges !== undefined) {
      throw new DureError('invalid', 'a keyspace compares no ranges: use `commit` of `dure.store`')
    }
    const call = this.#writing(options)
    const transaction: Transaction = {
      ...(changes.idempotencyKey !== undefined && { idempotencyKey: changes.idempotencyKey }),
      comparisons: (changes.comparisons ?? []).map(({ key, version }) => ({ key: this.#key(key), version })),
      operations: await Promise.all(changes.operations.map((operation) => this.#operation(operation))),
    }
    return this.#inSpan('commit', () => this.#store.commit(transaction, call))
  }

  get [internal](): KeyspaceHandle<Value> {
    this.#handle ??= {
      store: this.#store,
      key: (key) => this.#key(key),
      nameOf: (stored) => decodeKey(stored).key,
      range: ({ prefix, from, to }) => this.#range(prefix, from, to),
      encode: (value) => (this.#isPlain ? encodeJson(value) : this.#codec.encode(value)),
      read: (key, bytes) => this.#readFrom(key, bytes),
    }
    return this.#handle
  }

  /** Copies the options at the call. A `tx` among them is joined or refused: ignoring it would survive a rollback. */
  #writing<Options extends object>(options: Options | undefined): Options | undefined {
    // The store refuses what is not an object.
    if (typeof options !== 'object' || options === null || Array.isArray(options)) return options
    const { tx } = options as { readonly tx?: OpenTransaction }
    if (typeof tx !== 'object' || tx === null) return { ...options }
    if (isDureTx(tx))
      refuseArgument('a keyspace was given the tx of dure.transact', 'use tx.put or tx.delete')
    return { ...options, tx: sqlTransactionOf(tx, this.#store) }
  }

  /** A single read or write begins no trace. */
  #inSpan<Result>(verb: string, run: () => Promise<Result>): Promise<Result> {
    return inSpan({}, { name: `${verb} ${this.name}` }, run)
  }

  async #operation(operation: KeyspaceOperation<Value>): Promise<Operation> {
    const key = this.#key(operation.key)
    if (operation.kind === 'delete') return { kind: 'delete', key }
    if ((operation.kind as Operation['kind']) === 'append') {
      throw new DureError('invalid', 'a keyspace gives no numbers: use `commit` of `dure.store` to append')
    }
    const { ttlMs, lease } = operation
    return {
      kind: 'put',
      key,
      value: await this.#codec.encode(operation.value),
      ...(ttlMs !== undefined && { ttlMs }),
      ...(lease !== undefined && { lease }),
    }
  }

  #key(key: string): Uint8Array {
    if (key === '')
      throw new DureError(
        'invalid',
        `keyspace ${this.name}: asked for an empty key: a key has 1 byte at least`,
      )
    return encodeKey(this.name, key)
  }

  #reading<Options extends ReadOptions>(options: Options | undefined): Options | ReadOptions {
    const consistency = options?.consistency ?? this.#consistency
    return { ...options, consistency }
  }

  #range(prefix: string | undefined, from: string | undefined, to: string | undefined): KeyRange {
    const first = encodeBound(this.name, prefix === undefined ? '' : prefix, 'prefix')
    const end = to === undefined ? prefixEnd(first)! : encodeBound(this.name, to, 'bound "to"')
    if (from === undefined) return { from: first, to: end }
    const start = encodeBound(this.name, from, 'bound "from"')
    if (prefix === undefined) return { from: start, to: end }
    // Within the prefix, whatever `from` is.
    if (compareBytes(start, first) < 0) return { from: first, to: end }
    return { from: compareBytes(start, end) < 0 ? start : end, to: end }
  }

  /** Undefined for bytes that are no text: no text stands right after them. */
  #after(key: string, stored: Uint8Array): Cursor | undefined {
    return equalBytes(encodeKey(this.name, key), stored) ? cursorFromText(`${key}\0`) : undefined
  }

  #typed(
    change: Change,
    onUnreadable: OnUnreadable | undefined,
  ): KeyspaceChange<Value> | undefined | Promise<KeyspaceChange<Value> | undefined> {
    const { key } = decodeKey(change.key)
    if (change.kind === 'delete') return { ...change, key }
    const refuse = async (cause: unknown): Promise<undefined> => {
      const error = unreadable(this.name, key, cause, change.cursor)
      if (onUnreadable === undefined) throw error
      await onUnreadable({ key, bytes: change.value, version: change.version, error })
    }
    try {
      const value = this.#read(change.value)
      if (!(value instanceof Promise)) return { ...change, key, value }
      return value.then((read) => ({ ...change, key, value: read }), refuse)
    } catch (cause) {
      return refuse(cause)
    }
  }

  #readFrom(key: string, bytes: Uint8Array): Value | Promise<Value> {
    const refuse = (cause: unknown): never => {
      throw unreadable(this.name, key, cause)
    }
    try {
      const read = this.#read(bytes)
      return read instanceof Promise ? read.catch(refuse) : read
    } catch (cause) {
      return refuse(cause)
    }
  }

  /** A promise where the schema is asynchronous. */
  #read(bytes: Uint8Array): Value | Promise<Value> {
    const stored = this.#codec.decode(bytes)
    return this.#schema === undefined ? stored : readBySchema(this.#schema, stored)
  }
}

function checkWatchRange(range: NonNullable<KeyspaceWatchOptions['range']>): void {
  checkNames('the range of a watch', range, watchRangeNames)
  const isMeant = range.from !== undefined || range.to !== undefined
  const other = Object.entries(range).find(([, value]) => value !== undefined)?.[0]
  if (isMeant || other === undefined) return
  throw new DureError(
    'invalid',
    `the range of a watch has "${other}", but no bound: give \`from\`, \`to\` or both`,
  )
}

function codecOf<Value>({ codec, schema }: KeyspaceOptions<Value>): ValueCodec<Value> {
  if (codec === undefined) return jsonCodec(schema)
  if (schema !== undefined) {
    throw new DureError(
      'invalid',
      'the keyspace has a codec and a schema: use one of them; `jsonCodec(schema)` is both',
    )
  }
  // Schemas of some libraries have an encode() and a decode() too, and theirs give no bytes.
  const isCodec =
    typeof codec?.encode === 'function' && typeof codec.decode === 'function' && !('~standard' in codec)
  if (isCodec) return withOwnBytes(codec)
  throw new DureError(
    'invalid',
    `the codec is ${described(codec)}, which does not make bytes of values: a schema is given as \`schema\``,
  )
}

export type KeyspaceOperation<Value> =
  | ({ readonly kind: 'put'; readonly key: string; readonly value: Value } & Expiry)
  | { readonly kind: 'delete'; readonly key: string }

export interface KeyspaceTransaction<Value> {
  readonly comparisons?: readonly { readonly key: string; readonly version: Version }[]
  readonly operations: readonly KeyspaceOperation<Value>[]
  readonly idempotencyKey?: string | undefined
}
