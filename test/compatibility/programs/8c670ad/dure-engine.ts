/** An engine of one's own: a store in a directory whose calls are counted, and what a program does with bytes. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import {
  absent,
  type CallOptions,
  type Change,
  type CommitResult,
  type Comparison,
  type Cursor,
  type Deleted,
  Dure,
  type Engine,
  type Expiry,
  type Guarantees,
  type KeyRange,
  type KeyValueStore,
  type Lease,
  type LeaseOptions,
  type OpenEngine,
  type Operation,
  open,
  type PutOptions,
  prefixRange,
  type RangeOptions,
  type ReadOptions,
  type Stored,
  type StoredRow,
  type Transaction,
  type Watch,
  type WatchOptions,
  type WriteOptions,
  type Written,
} from 'dure'

class CountingStore implements KeyValueStore {
  readonly guarantees: Guarantees
  readonly calls = new Map<string, number>()
  readonly #inner: KeyValueStore

  constructor(inner: KeyValueStore) {
    this.#inner = inner
    this.guarantees = { ...inner.guarantees, engine: 'counting' }
  }

  get(key: Uint8Array, options?: ReadOptions): Promise<Stored> {
    return this.#count('get').get(key, options)
  }

  put(key: Uint8Array, value: Uint8Array, options?: PutOptions): Promise<Written> {
    return this.#count('put').put(key, value, options)
  }

  delete(key: Uint8Array, options?: WriteOptions): Promise<Deleted> {
    return this.#count('delete').delete(key, options)
  }

  range(range: KeyRange, options?: RangeOptions): AsyncIterable<StoredRow> {
    return this.#count('range').range(range, options)
  }

  commit(transaction: Transaction, options?: CallOptions): Promise<CommitResult> {
    return this.#count('commit').commit(transaction, options)
  }

  watch(range: KeyRange, options?: WatchOptions): Watch {
    return this.#count('watch').watch(range, options)
  }

  cursor(options?: CallOptions): Promise<Cursor> {
    return this.#count('cursor').cursor(options)
  }

  lease(options: LeaseOptions): Promise<Lease> {
    return this.#count('lease').lease(options)
  }

  close(options?: { readonly timeoutMs?: number }): Promise<void> {
    return this.#count('close').close(options)
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  #count(call: string): KeyValueStore {
    this.calls.set(call, (this.calls.get(call) ?? 0) + 1)
    return this.#inner
  }
}

const utf8 = (text: string): Uint8Array => new TextEncoder().encode(text)
const text = (bytes: Uint8Array): string => new TextDecoder().decode(bytes)

const directory = mkdtempSync(join(tmpdir(), 'dure-engine-'))
const stores: CountingStore[] = []
const engine: Engine = {
  name: 'counting',
  async open() {
    const { store } = await open({ directory })
    stores.push(new CountingStore(store))
    return stores.at(-1)!
  },
}

const options: OpenEngine = { engine }
const dure: Dure = await open(options)
const { store } = dure
console.log(store.guarantees.engine, store === stores[0])

// Blocks stand on any engine, also one that is not opened by `open`.
const names = new Dure(store).keyspace<string>('names')
await names.put('1', 'one')
await names.put('2', 'two', { ttlMs: 60_000 })
for await (const { key, value } of names.list()) console.log(key, value)

const cities: KeyRange = prefixRange(utf8('city:'))
const from: Cursor = await store.cursor()
const watch: Watch = store.watch(cities, { from })
const aWhile: Expiry = { ttlMs: 60_000 }
const operations: readonly Operation[] = [
  { kind: 'put', key: utf8('city:busan'), value: utf8('3300000') },
  { kind: 'put', key: utf8('city:seoul'), value: utf8('9602000'), ...aWhile },
  { kind: 'delete', key: utf8('city:atlantis') },
]
const comparisons: readonly Comparison[] = [{ key: utf8('city:seoul'), version: absent }]
const describe = (result: CommitResult): string =>
  result.committed ? `committed, existed: ${result.existed}` : `not committed, ${result.found.length} found`
console.log(describe(await store.commit({ comparisons, operations })))
console.log(describe(await store.commit({ comparisons, operations })))

const seoul: Stored = await store.get(utf8('city:seoul'))
if (seoul.exists) {
  const moved = await store.put(utf8('city:seoul'), utf8('9603000'), { ifVersion: seoul.version })
  console.log('moved:', moved.version !== seoul.version)
}
const rows: StoredRow[] = []
for await (const row of store.range(cities, { limit: 5, pageSize: 1 })) rows.push(row)
console.log(rows.map(({ key, value }) => `${text(key)} ${text(value)}`).join(', '))
console.log(await store.delete(utf8('city:busan'), { ifVersion: rows[0]!.version }))

const describeChange = (change: Change): string => {
  switch (change.kind) {
    case 'put':
      return `${text(change.key)} is ${text(change.value)}`
    case 'delete':
      return `${text(change.key)} is gone`
  }
}
for await (const change of watch) {
  console.log(describeChange(change))
  if (change.kind === 'delete') break
}

const lease = await store.lease({ ttlMs: 5_000 })
await lease.release()
await dure.close()
console.log([...stores[0]!.calls].map(([call, times]) => `${call} ${times}`).join(', '))
rmSync(directory, { recursive: true })
