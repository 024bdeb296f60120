import { compareBytes, equalBytes, text } from '../../foundation/bytes.ts'
import { checkNames, type Misplaced, type Names } from '../../foundation/check-names.ts'
import { described } from '../../foundation/described.ts'
import { DureError } from '../../foundation/errors.ts'
import type { NotInferred } from '../../foundation/not-inferred.ts'
import type {
  CallOptions,
  Comparison,
  KeyRange,
  KeyValueStore,
  Operation,
  RangeComparison,
} from '../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { absent } from '../../ports/key-value/version.ts'
import { type Claim, confirmationOf } from '../core/claim/claim.ts'
import { type Entry, formOf, Keyspace, type KeyspaceForm, type ListedEntry } from '../keyspace/keyspace.ts'
import type { JobOptions } from '../queue/new-jobs.ts'
import { Queue, queueFormOf } from '../queue/queue.ts'
import type { Saga } from '../saga/saga.ts'
import { kindOf, newSaga } from '../saga/start.ts'
import { Topic, topicFormOf } from '../topic/topic.ts'
import { Publications } from '../topic/publications.ts'
import { type ReadSource, Reads } from './reads.ts'
import { type UsedKey, UsedKeys } from './used-keys.ts'

/**
 * What the function of a transaction is given. Reads see the store, and what this transaction has written before; writes happen when the
 * function has returned, all at one moment, or not at all. A read may show what stood there a moment ago: that is found out, and the function runs again.
 */
export interface Tx {
  get<Value>(keyspace: Keyspace<Value>, key: string): Promise<Entry<Value>>
  /** Several keys, as they were at one moment. */
  get<Value, const Keys extends readonly string[]>(
    keyspace: Keyspace<Value>,
    keys: Keys,
  ): Promise<{ readonly [Index in keyof Keys]: Entry<Value> }>
  /** All entries of a part of the keyspace, in order. The transaction fails when one comes, changes or goes before it commits. */
  list<Value>(keyspace: Keyspace<Value>, part?: KeyspacePart): Promise<readonly ListedEntry<Value>[]>
  put<Value>(keyspace: Keyspace<Value>, key: string, value: NotInferred<Value>, options?: TxPutOptions): void
  delete<Value>(keyspace: Keyspace<Value>, key: string): void
  /** Adds a job: it exists if and only if this transaction commits. */
  add<Data, Result>(queue: Queue<Data, Result>, data: NotInferred<Data>, options?: JobOptions): void
  /** Starts a saga, unless there is one with this id: it exists if and only if this transaction commits. */
  start<Input, Result>(
    saga: Saga<Input, Result>,
    input: NotInferred<Input>,
    options: { readonly id: string },
  ): void
  /** Publishes an event in the commit that writes: it exists if and only if the writes do. An `idempotencyKey` that was used in the last 24 hours leaves it out. */
  publish<Data>(
    topic: Topic<Data>,
    data: NotInferred<Data>,
    options?: { readonly idempotencyKey?: string | undefined },
  ): void
  /**
   * Marks an event or a job as done, in the very commit that writes: both happen, or none. Nothing is written when another process has it by
   * now (`lease-lost`).
   */
  confirm(done: Claim): void
}

export interface TxPutOptions {
  /** The entry is gone after this. */
  readonly ttlMs?: number | undefined
}

const OF_TRANSACT = 'give it to `transact`, beside the function'
const putNames: Names<TxPutOptions> = { ttlMs: true }
const notInPuts: Misplaced = {
  ifVersion: 'read the key by `tx.get`: nothing is written when it has changed since',
  lease: 'write the entry by `put` or `commit` of its keyspace',
  idempotencyKey: OF_TRANSACT,
  holding: OF_TRANSACT,
}

/** Of a keyspace: all of it when nothing is said. */
export interface KeyspacePart {
  /** Keys that begin with this. */
  readonly prefix?: string | undefined
  readonly from?: string | undefined
  /** Not included. */
  readonly to?: string | undefined
}

const partNames: Names<KeyspacePart> = { prefix: true, from: true, to: true }

/** What comes into the commit besides the writes to keyspaces. */
interface Addition {
  readonly comparisons: readonly Comparison[]
  readonly operations: readonly Operation[]
}

/** One run of the function: what it has read, and what it wants to write. */
export class Attempt implements Tx {
  readonly #store: KeyValueStore
  readonly #options: () => CallOptions
  readonly #reads: Reads
  readonly #sharesCalls: boolean
  readonly #used = new UsedKeys()
  readonly #writes: UsedKey[] = []
  // Most transactions have neither.
  #publications: Publications | undefined
  #confirmations: Map<Claim, ReturnType<typeof confirmationOf>> | undefined
  readonly #additions: Promise<Addition>[] = []
  #isOver = false

  constructor(source: ReadSource) {
    this.#store = source.store
    this.#options = source.options
    this.#reads = new Reads(source)
    this.#sharesCalls = source.shared !== undefined
  }

  get<Value>(keyspace: Keyspace<Value>, key: string): Promise<Entry<Value>>
  get<Value, const Keys extends readonly string[]>(
    keyspace: Keyspace<Value>,
    keys: Keys,
  ): Promise<{ readonly [Index in keyof Keys]: Entry<Value> }>
  async get<Value>(
    keyspace: Keyspace<Value>,
    keys: string | readonly string[],
  ): Promise<Entry<Value> | readonly Entry<Value>[]> {
    const form = this.#form(keyspace)
    const asked = (typeof keys === 'string' ? [keys] : keys).map((key) =>
      this.#used.use(keyspace.name, key, form.key),
    )
    this.#reads.askTogether(asked)
    const entries: Entry<Value>[] = []
    // An iterator that lives across an await costs more than the rest of this loop.
    for (let i = 0; i < asked.length; i++) {
      const used = asked[i]!
      if (used.isWritten) {
        entries.push(await writtenEntry(form, used))
        continue
      }
      if (used.stored === undefined) await used.answered
      const stored = used.stored!
      if (!stored.exists) {
        entries.push(stored)
        continue
      }
      const value = form.read(used.name, stored.value)
      entries.push({
        exists: true,
        value: value instanceof Promise ? await value : value,
        version: stored.version,
      })
    }
    return typeof keys === 'string' ? entries[0]! : entries
  }

  async list<Value>(
    keyspace: Keyspace<Value>,
    part: KeyspacePart = {},
  ): Promise<readonly ListedEntry<Value>[]> {
    const form = this.#form(keyspace)
    checkNames('the part of a keyspace', part, partNames)
    const range = form.range(part)
    const rows = await this.#reads.range(range)
    const found = new Map(rows.map(({ key, value, version }) => [text(key), { key, value, version }]))
    for (const write of this.#writes) {
      if (!isInside(write.key, range)) continue
      const name = text(write.key)
      if (write.value === undefined) found.delete(name)
      else found.set(name, { key: write.key, value: await write.value, version: absent })
    }
    const inOrder = [...found.values()].sort((left, right) => compareBytes(left.key, right.key))
    return Promise.all(
      inOrder.map(async (row) => {
        const key = form.nameOf(row.key)
        return { key, value: await form.read(key, row.value), version: row.version }
      }),
    )
  }

  put<Value>(
    keyspace: Keyspace<Value>,
    key: string,
    value: NotInferred<Value>,
    options?: TxPutOptions,
  ): void {
    const form = this.#form(keyspace)
    if (options !== undefined)
      checkNames('the options of a put in a transaction', options, putNames, notInPuts)
    this.#write(this.#used.use(keyspace.name, key, form.key), encode(form, value), options?.ttlMs)
  }

  delete<Value>(keyspace: Keyspace<Value>, key: string): void {
    const form = this.#form(keyspace)
    this.#write(this.#used.use(keyspace.name, key, form.key), undefined, undefined)
  }

  #write(used: UsedKey, value: UsedKey['value'], ttlMs: number | undefined): void {
    if (!used.isWritten) this.#writes.push(used)
    used.isWritten = true
    used.value = value
    used.ttlMs = ttlMs
  }

  add<Data, Result>(queue: Queue<Data, Result>, data: NotInferred<Data>, options?: JobOptions): void {
    this.#requireOpen()
    if (!(queue instanceof Queue)) {
      refuseArgument(`asked to add a job to ${described(queue)}`, 'give what `dure.queue(name)` returns')
    }
    const form = queueFormOf(queue)
    if (form.store !== this.#store) throw ofAnotherStore('queue', queue.name)
    this.#add(form.create(data, options))
  }

  start<Input, Result>(
    saga: Saga<Input, Result>,
    input: NotInferred<Input>,
    options: { readonly id: string },
  ): void {
    this.#requireOpen()
    const kind = kindOf(saga)
    if (kind.context.store !== this.#store) throw ofAnotherStore('saga', kind.name)
    this.#add(newSaga(kind, { input, id: options?.id }))
  }

  /** What is there already is not added again. */
  #add(
    created: Promise<{ readonly operations: readonly Operation[]; readonly unused: Comparison | undefined }>,
  ): void {
    const addition = created.then(async ({ operations, unused }): Promise<Addition> => {
      if (unused === undefined) return { operations, comparisons: [] }
      const { key } = unused
      const { exists, version } = await this.#store.get(key, this.#options())
      return { operations: exists ? [] : operations, comparisons: [{ key, version }] }
    })
    // `changes` rejects with the error, unless the function throws first.
    addition.catch(() => undefined)
    this.#additions.push(addition)
  }

  publish<Data>(
    topic: Topic<Data>,
    data: NotInferred<Data>,
    options?: { readonly idempotencyKey?: string | undefined },
  ): void {
    this.#requireOpen()
    if (!(topic instanceof Topic)) {
      refuseArgument(`asked to publish to ${described(topic)}`, 'give what `dure.topic(name)` returns')
    }
    this.#publications ??= new Publications()
    const form = topicFormOf(topic)
    this.#publications.add(form, data, this.#store, options && form.idempotencyKeyOf(options))
  }

  confirm(done: Claim): void {
    this.#requireOpen()
    this.#confirmations ??= new Map()
    this.#confirmations.set(done, confirmationOf(done, this.#store))
  }

  /** What must be held for the commit to happen. */
  get claims(): readonly Comparison[] {
    return this.#confirmations === undefined ? [] : this.#confirmed.flatMap(({ comparisons }) => comparisons)
  }

  committed(): void {
    for (const { confirmed } of this.#confirmed) confirmed()
  }

  /** The events and jobs that it confirms. */
  get ending(): Iterable<Claim> {
    return this.#confirmations?.keys() ?? []
  }

  /** Nothing is taken any more. */
  end(): void {
    this.#isOver = true
  }

  get hasWrites(): boolean {
    const others = this.#confirmations ?? this.#publications
    return this.#writes.length + this.#additions.length > 0 || others !== undefined
  }

  /** Of all that was read or written by name. */
  get keys(): ReadonlySet<string> {
    return new Set([...this.#reads.all, ...this.#writes].map(({ key }) => text(key)))
  }

  /** The names of its keys, if it may share a commit: it only reads and writes single keys of keyspaces. */
  get sharedNames(): string[] | undefined {
    const others = this.#confirmations ?? this.#publications
    if (!this.#sharesCalls || others !== undefined || this.#additions.length + this.ranges.length > 0)
      return undefined
    return this.#used.names
  }

  get ranges(): readonly RangeComparison[] {
    return this.#reads.ranges
  }

  /** What is to be written, and compared: `claims` first. */
  async changes(
    claims: readonly Comparison[],
  ): Promise<{ readonly operations: Operation[]; readonly comparisons: Comparison[] }> {
    const comparisons = [...claims]
    const reads = this.#reads.all
    for (let i = 0; i < reads.length; i++) {
      const read = reads[i]!
      if (read.stored === undefined) await read.answered
      comparisons.push({ key: read.key, version: read.stored!.version })
    }
    const operations: Operation[] = []
    for (let i = 0; i < this.#writes.length; i++) {
      const { key, value, ttlMs } = this.#writes[i]!
      if (value === undefined) operations.push({ kind: 'delete', key })
      else {
        const bytes = value instanceof Uint8Array ? value : await value
        operations.push(
          ttlMs === undefined
            ? { kind: 'put', key, value: bytes }
            : { kind: 'put', key, value: bytes, ttlMs },
        )
      }
    }
    if (this.#publications !== undefined) {
      const published = await this.#publications.changes((key) => this.#store.get(key, this.#options()))
      operations.push(...published.operations)
      comparisons.push(...published.comparisons)
    }
    if (this.#confirmations !== undefined)
      operations.push(...this.#confirmed.flatMap((one) => one.operations))
    for (let i = 0; i < this.#additions.length; i++) {
      const addition = await this.#additions[i]!
      // Of several jobs or sagas under one key, only the first is created.
      const unused = addition.comparisons[0]?.key
      if (unused !== undefined && comparisons.some(({ key }) => equalBytes(key, unused))) continue
      operations.push(...addition.operations)
      comparisons.push(...addition.comparisons)
    }
    return { operations, comparisons }
  }

  /** Whether all that was read stood there at one moment. */
  wasOneMoment(): Promise<boolean> {
    return this.#reads.wereOneMoment()
  }

  get #confirmed(): readonly ReturnType<typeof confirmationOf>[] {
    return this.#confirmations === undefined ? [] : [...this.#confirmations.values()]
  }

  #requireOpen(): void {
    if (!this.#isOver) return
    throw new DureError(
      'invalid',
      'the transaction is over: its function must await all that it does with `tx` before it returns',
    )
  }

  #form<Value>(keyspace: Keyspace<Value>): KeyspaceForm<Value> {
    this.#requireOpen()
    if (!(keyspace instanceof Keyspace)) {
      refuseArgument(`the keyspace is ${described(keyspace)}`, 'give what `dure.keyspace(name)` returns')
    }
    const form = formOf(keyspace)
    if (form.store === this.#store) return form
    throw ofAnotherStore('keyspace', keyspace.name)
  }
}

async function writtenEntry<Value>(
  form: KeyspaceForm<Value>,
  { name, value }: UsedKey,
): Promise<Entry<Value>> {
  if (value === undefined) return { exists: false, value: undefined, version: absent }
  return { exists: true, value: await form.read(name, await value), version: absent }
}

/** What a value is refused for is told when the transaction commits, which it may never do. */
function encode<Value>(form: KeyspaceForm<Value>, value: Value): Uint8Array | Promise<Uint8Array> {
  let encoded: Uint8Array | Promise<Uint8Array>
  try {
    encoded = form.encode(value)
  } catch (error) {
    encoded = Promise.reject(error)
  }
  if (encoded instanceof Uint8Array) return encoded
  encoded.catch(() => undefined)
  return encoded
}

const ofAnotherStore = (what: string, name: string): DureError =>
  new DureError('invalid', `the ${what} ${name} is of another store: a transaction spans what is in one`)

const isInside = (key: Uint8Array, { from, to }: KeyRange): boolean =>
  compareBytes(key, from) >= 0 && (to === undefined || compareBytes(key, to) < 0)
