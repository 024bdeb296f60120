import { compareBytes, text } from '../../foundation/bytes.ts'
import { checkNames, type Misplaced, type Names } from '../../foundation/check-names.ts'
import { described } from '../../foundation/described.ts'
import { DureError } from '../../foundation/errors.ts'
import { internal } from '../../foundation/internal.ts'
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
import { type Entry, Keyspace, type KeyspaceHandle } from '../keyspace/keyspace.ts'
import type { ListedEntry } from '../keyspace/list-options.ts'
import {
  type Changes,
  type Participant,
  participantOf,
  type Staging,
  type WriteSet,
  type WriteSetClass,
} from './participant.ts'
import { type ReadSource, Reads } from './read-set.ts'
import type { KeyspacePart, Tx, TxPutOptions } from './tx.ts'
import { type UsedKey, UsedKeys } from './used-keys.ts'

const OF_TRANSACT = 'give it to `transact`, beside the function'
const putNames: Names<TxPutOptions> = { ttlMs: true }
const notInPuts: Misplaced = {
  ifVersion: 'read the key by `tx.get`: nothing is written when it has changed since',
  lease: 'write the entry by `put` or `commit` of its keyspace',
  idempotencyKey: OF_TRANSACT,
  holding: OF_TRANSACT,
}

const partNames: Names<KeyspacePart> = { prefix: true, from: true, to: true }

/** One run of the function: what it has read, and what it wants to write. */
export class Attempt implements Tx, Staging {
  readonly #store: KeyValueStore
  readonly #options: () => CallOptions
  readonly #reads: Reads
  readonly #sharesCalls: boolean
  readonly #used = new UsedKeys()
  readonly #writes: UsedKey[] = []
  // Most transactions have neither.
  #writeSets: Map<WriteSetClass, WriteSet> | undefined
  #confirmations: Map<Claim, ReturnType<typeof confirmationOf>> | undefined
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
    const handle = this.#handleOf(keyspace)
    const asked = (typeof keys === 'string' ? [keys] : keys).map((key) =>
      this.#used.use(keyspace.name, key, handle.key),
    )
    this.#reads.askTogether(asked)
    const entries: Entry<Value>[] = []
    // An iterator that lives across an await costs more than the rest of this loop.
    for (let i = 0; i < asked.length; i++) {
      const used = asked[i]!
      if (used.isWritten) {
        entries.push(await writtenEntry(handle, used))
        continue
      }
      if (used.stored === undefined) await used.answered
      const stored = used.stored!
      if (!stored.exists) {
        entries.push(stored)
        continue
      }
      const value = handle.read(used.name, stored.value)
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
    const handle = this.#handleOf(keyspace)
    checkNames('the part of a keyspace', part, partNames)
    const range = handle.range(part)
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
        const key = handle.nameOf(row.key)
        return { key, value: await handle.read(key, row.value), version: row.version }
      }),
    )
  }

  put<Value>(
    keyspace: Keyspace<Value>,
    key: string,
    value: NotInferred<Value>,
    options?: TxPutOptions,
  ): void {
    const handle = this.#handleOf(keyspace)
    if (options !== undefined)
      checkNames('the options of a put in a transaction', options, putNames, notInPuts)
    this.#write(this.#used.use(keyspace.name, key, handle.key), encode(handle, value), options?.ttlMs)
  }

  delete<Value>(keyspace: Keyspace<Value>, key: string): void {
    const handle = this.#handleOf(keyspace)
    this.#write(this.#used.use(keyspace.name, key, handle.key), undefined, undefined)
  }

  #write(used: UsedKey, value: UsedKey['value'], ttlMs: number | undefined): void {
    if (!used.isWritten) this.#writes.push(used)
    used.isWritten = true
    used.value = value
    used.ttlMs = ttlMs
  }

  add(queue: unknown, data: unknown, options?: unknown): void {
    this.#participant(queue, 'queue', 'tx.add').stage(this, data, options)
  }

  start(saga: unknown, input: unknown, options: unknown): void {
    this.#participant(saga, 'saga', 'tx.start').stage(this, input, options)
  }

  publish(topic: unknown, data: unknown, options?: unknown): void {
    this.#participant(topic, 'topic', 'tx.publish').stage(this, data, options)
  }

  writeSet<Writes extends WriteSet>(type: WriteSetClass<Writes>): Writes {
    this.#writeSets ??= new Map()
    const writes = this.#writeSets.get(type) ?? new type((key) => this.#store.get(key, this.#options()))
    this.#writeSets.set(type, writes)
    return writes as Writes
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
    return this.#writes.length > 0 || this.#hasOtherWrites
  }

  /** Of all that was read or written by name. */
  get keys(): ReadonlySet<string> {
    return new Set([...this.#reads.all, ...this.#writes].map(({ key }) => text(key)))
  }

  /** The names of its keys, if it may share a commit: it only reads and writes single keys of keyspaces. */
  get sharedNames(): string[] | undefined {
    if (!this.#sharesCalls || this.#hasOtherWrites || this.ranges.length > 0) return undefined
    return this.#used.names
  }

  get ranges(): readonly RangeComparison[] {
    return this.#reads.ranges
  }

  /** What is to be written, and compared: `claims` first. */
  async changes(claims: readonly Comparison[]): Promise<Changes> {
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
    if (this.#confirmations !== undefined)
      operations.push(...this.#confirmed.flatMap((one) => one.operations))
    const changes = { operations, comparisons }
    if (this.#writeSets !== undefined) {
      for (const writes of this.#writeSets.values()) await writes.addTo(changes)
    }
    return changes
  }

  /** Whether all that was read stood there at one moment. */
  wasOneMoment(): Promise<boolean> {
    return this.#reads.wereOneMoment()
  }

  /** Whether it writes anything besides entries of keyspaces. */
  get #hasOtherWrites(): boolean {
    return this.#confirmations !== undefined || this.#writeSets !== undefined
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

  #participant(block: unknown, kind: string, call: string): Participant {
    this.#requireOpen()
    const participant = participantOf(block, kind, call)
    if (participant.store === this.#store) return participant
    throw otherStoreError(kind, participant.name)
  }

  #handleOf<Value>(keyspace: Keyspace<Value>): KeyspaceHandle<Value> {
    this.#requireOpen()
    if (!(keyspace instanceof Keyspace)) {
      refuseArgument(`the keyspace is ${described(keyspace)}`, 'give what `dure.keyspace(name)` returns')
    }
    const handle = keyspace[internal]
    if (handle.store === this.#store) return handle
    throw otherStoreError('keyspace', keyspace.name)
  }
}

async function writtenEntry<Value>(
  handle: KeyspaceHandle<Value>,
  { name, value }: UsedKey,
): Promise<Entry<Value>> {
  if (value === undefined) return { exists: false, value: undefined, version: absent }
  return { exists: true, value: await handle.read(name, await value), version: absent }
}

/** What a value is refused for is told when the transaction commits, which it may never do. */
function encode<Value>(handle: KeyspaceHandle<Value>, value: Value): Uint8Array | Promise<Uint8Array> {
  let encoded: Uint8Array | Promise<Uint8Array>
  try {
    encoded = handle.encode(value)
  } catch (error) {
    encoded = Promise.reject(error)
  }
  if (encoded instanceof Uint8Array) return encoded
  encoded.catch(() => undefined)
  return encoded
}

const otherStoreError = (kind: string, name: string): DureError =>
  new DureError('invalid', `the ${kind} ${name} belongs to another store: a transaction cannot span stores`)

const isInside = (key: Uint8Array, { from, to }: KeyRange): boolean =>
  compareBytes(key, from) >= 0 && (to === undefined || compareBytes(key, to) < 0)
