import { checkNames, type Names } from '../../../foundation/check-names.ts'
import { DureError } from '../../../foundation/errors.ts'
import { internal } from '../../../foundation/internal.ts'
import { described } from '../../../foundation/text/described.ts'
import type { CallOptions } from '../../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import { callNames } from '../../../ports/key-value/names.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import { checkCallOptions, validateCallOptions } from '../../../ports/key-value/validation.ts'
import { absent, type Version } from '../../../ports/key-value/version.ts'
import { inSpan } from '../../../tracing/in-span.ts'
import type { ListedEntry } from '../list-options.ts'
import { checkPageSize } from '../page-size.ts'
import { checkOnUnreadable, type OnUnreadable } from '../unreadable-entry.ts'
import { progressOf } from './build.ts'
import { type Catalog, outdatedError } from './catalog.ts'
import { Duplicates } from './duplicates.ts'
import { IndexCall } from './index-call.ts'
import type { DeclaredIndex } from './index-definition.ts'
import { restOf, SKIPPED, slotOf } from './index-layout.ts'
import { boundsOf, type IndexRange, indexRangeNames, tokenOf } from './index-range.ts'
import type { IndexSet } from './index-set.ts'
import { type IndexValue, textOfBinary } from './index-value.ts'
import { LookupTypes } from './lookup-types.ts'
import { type Hit, IndexRead, type ReadRequest, type TransactionReads } from './read-index.ts'
import { Repair } from './repair.ts'

export interface IndexReadOptions extends CallOptions {
  /**
   * Reads inside a `dure.transact` transaction. The read sees the transaction's own writes, and the transaction commits
   * only if the read's result has not changed.
   */
  readonly tx?: { readonly confirm: unknown; readonly publish: unknown } | undefined
}

export interface IndexListOptions<By = IndexValue> extends IndexRange<By>, IndexReadOptions {
  /** The page size (default 100, at most 10,000). */
  readonly limit?: number | undefined
  /** The `next` token of the previous page. */
  readonly after?: string | undefined
  /** Receives the rows whose value cannot be decoded, as in `keyspace.list`. */
  readonly onUnreadable?: OnUnreadable | undefined
}

export interface IndexPage<Value> {
  readonly entries: readonly ListedEntry<Value>[]
  /** The token to pass as `after` for the next page. Undefined on the last page. */
  readonly next: string | undefined
}

/** The result of `index.get`: an `Entry` with the key of its row. */
export type IndexEntry<Value> =
  | ({ readonly exists: true } & ListedEntry<Value>)
  | { readonly exists: false; readonly key: undefined; readonly value: undefined; readonly version: Version }

export interface IndexState {
  /**
   * `building`, `ready`, or `outdated` if the store has a higher `version` of the index than this process declares.
   */
  readonly state: 'building' | 'ready' | 'outdated'
  /** While the index is being built, the number of rows that the build has scanned. */
  readonly scannedRows: number | undefined
  /**
   * The keys of up to 100 rows that were written without updating this index and cannot be added to it. The log has the
   * reasons.
   */
  readonly skipped: readonly string[]
  /**
   * Uniqueness violations: for each duplicated value, the keys of the rows that share it (at most 100 values, with 10
   * keys each). Reported only once the index is built.
   */
  readonly duplicates: readonly (readonly string[])[]
}

/**
 * Connects an index to the current attempt of `dure.transact`. Reads made through the returned methods are checked for
 * conflicts at commit. The transaction object exposes this function as its `[internal]` member.
 */
export type JoinIndexRead = (set: IndexSet) => { readonly call: IndexCall; readonly reads: TransactionReads }

const readNames: Names<IndexReadOptions> = { ...callNames, tx: true }
const listNames: Names<IndexListOptions> = {
  ...indexRangeNames,
  ...readNames,
  limit: true,
  after: true,
  onUnreadable: true,
}
const misplaced = {
  cursor: { meant: 'after' },
  next: { meant: 'after' },
  value: { meant: 'equals' },
  offset: 'pass the `next` of the previous page as `after`',
  where: 'filter with `keyspace.query({ index, where })`',
  consistency: 'an index is always read with strong consistency',
}
const SKIPPED_KEYS_MAX = 100
/**
 * Maximum number of lookups in one `get`. If a lookup finds only a stale index entry, it is repeated, because the value
 * may have moved to another row.
 */
const GET_ATTEMPTS = 3

/**
 * A secondary index of a keyspace.
 *
 * ```ts
 * const { key, value } = await users.index('email').get('a@example.com')
 * const { entries, next } = await users.index('joined').list({ reverse: true, limit: 20 })
 * ```
 *
 * Guarantee: a read sees every write that completed before it began, including those of writers that do not declare the
 * index. Every returned row matches the request. A row that is written during the read may be seen in either state.
 *
 * Errors: `unavailable` while the index is being built; `invalid` if `by` was changed without raising `version`, or
 * if `from` or `to` has another type than the values of the index.
 */
export class KeyspaceIndex<Value, By = IndexValue> {
  readonly name: string
  readonly #set: IndexSet
  readonly #index: DeclaredIndex

  constructor(set: IndexSet, index: DeclaredIndex) {
    this.name = index.name
    this.#set = set
    this.#index = index
  }

  /**
   * Finds the row with this value in a unique index, and returns `{ exists, key, value, version }`. Throws
   * `not-unique` if a writer that does not maintain the index has created a duplicate.
   */
  async get(value: By, options: IndexReadOptions = {}): Promise<IndexEntry<Value>> {
    checkNames('the options', options, readNames, misplaced)
    const { where } = this.#set.space
    if (!this.#index.unique)
      refuseArgument(
        `${where}: get needs a unique index, and ${this.name} is not`,
        'use list({ equals: value })',
      )
    const range = { equals: value as IndexValue }
    const bounds = boundsOf(this.name, range)
    const [first, second] = await this.#read('get', range, { bounds, count: 2 }, options)
    if (first === undefined) return { exists: false, key: undefined, value: undefined, version: absent }
    if (second === undefined) return { exists: true, ...(first.entry as ListedEntry<Value>) }
    const keys = [first, second].map(({ entry }) => JSON.stringify(entry.key)).join(' and ')
    throw new DureError(
      'not-unique',
      `${where}: the keys ${keys} both have that value in the unique index ${this.name}, because one was written without it or before it was complete: change or delete one of them`,
    )
  }

  /** Returns one page of rows, `{ entries, next }`, ordered by index value and then by key. */
  async list(options: IndexListOptions<By> = {}): Promise<IndexPage<Value>> {
    checkNames('the options of an index list', options as IndexListOptions, listNames, misplaced)
    const { limit = 100, after, onUnreadable } = options
    checkPageSize(limit)
    checkOnUnreadable(onUnreadable)
    const range = options as IndexRange
    const bounds = boundsOf(this.name, range, after)
    const hits = await this.#read('list', range, { bounds, count: limit + 1, onUnreadable }, options)
    return {
      entries: hits.slice(0, limit).map(({ entry }) => entry as ListedEntry<Value>),
      next: hits.length > limit ? tokenOf(this.name, bounds, hits[limit - 1]!.position) : undefined,
    }
  }

  /** Reports whether the index is complete. Like every use of the index, it starts or continues the build. */
  async state(options?: CallOptions): Promise<IndexState> {
    checkCallOptions('index.state', options)
    const call = this.#set.call(options)
    return call.reading(() => this.#state(call))
  }

  async #state(call: IndexCall): Promise<IndexState> {
    const { layout } = this.#set.space
    const catalog = await this.#set.load(call)
    const state = catalog.unknown.includes(this.name)
      ? 'outdated'
      : catalog.isReady(this.#index)
        ? 'ready'
        : 'building'
    if (state === 'ready') await new Repair(this.#set.space, catalog, call).foreignWrites([this.#index])
    const [progress] = await call.get([layout.progress(this.name)])
    const prefix = layout.entry(slotOf(this.name, SKIPPED))
    const skipped = await call.range(prefixRange(prefix), { limit: SKIPPED_KEYS_MAX })
    return {
      state,
      scannedRows: state === 'building' ? progressOf(progress!).rows : undefined,
      skipped: skipped.map(({ key }) => textOfBinary(restOf(key, prefix))),
      duplicates:
        state === 'ready' && this.#index.unique
          ? await new Duplicates(this.#set.space, this.#index, call).list()
          : [],
    }
  }

  /**
   * Waits until the index is built and reflects all earlier writes, including those of programs that do not maintain
   * it. There is no timeout by default. Throws `not-unique` while several rows have the same value in a unique index;
   * the index is usable nevertheless.
   */
  async ready(options: CallOptions = {}): Promise<void> {
    checkCallOptions('index.ready', options)
    const { space } = this.#set
    const call = new IndexCall(space.context, space.where, options)
    let catalog: Catalog
    // Repairs fail when the definitions change, and an unrepaired row would hide its duplicate.
    do {
      catalog = await this.#readyCatalog(call)
      const repair = new Repair(space, catalog, call)
      await repair.foreignWrites([this.#index])
      await repair.allSkippedRows(this.#index)
    } while (!(await isCurrent(catalog, call)))
    if (this.#index.unique) await new Duplicates(space, this.#index, call).requireNone()
  }

  #read(
    verb: 'get' | 'list',
    range: IndexRange,
    request: ReadRequest,
    { tx, signal, timeoutMs }: IndexReadOptions,
  ): Promise<Hit[]> {
    const set = this.#set
    validateCallOptions({ signal, timeoutMs })
    const { call, reads } =
      tx === undefined ? { call: set.call({ signal, timeoutMs }), reads: undefined } : join(tx, set)
    const readHits = async (): Promise<Hit[]> => {
      let catalog =
        set.cached?.isReady(this.#index) && reads === undefined ? set.cached : await this.#readyCatalog(call)
      for (let attempt = 1; ; attempt++) {
        const read = new IndexRead(set.space, this.#index, catalog, call, reads)
        const hits = await read.run(request)
        if (reads === undefined && !(await isCurrent(catalog, call))) {
          catalog = await this.#readyCatalog(call)
          continue
        }
        await new LookupTypes(set, this.#index, range).checkIndex(hits, catalog, call)
        const mayHaveMoved = verb === 'get' && hits.length === 0 && read.sawStaleEntry
        if (reads !== undefined || !mayHaveMoved || attempt >= GET_ATTEMPTS) return hits
      }
    }
    return inSpan({}, { name: `${verb} ${set.space.name}.${this.name}` }, () => call.reading(readHits))
  }

  async #readyCatalog(call: IndexCall): Promise<Catalog> {
    const { where } = this.#set.space
    const { name } = this.#index
    const { obstacle } = call
    call.obstacle = `the index ${name} may still be building; wait for it with index('${name}').ready()`
    // Wait at most 80% of the remaining time for the build, and leave the rest for the read itself.
    const catalog = await this.#set.loadBuilt([this.#index], call.leftMs * 0.8, call)
    call.obstacle = obstacle
    if (catalog.isReady(this.#index)) return catalog
    if (catalog.unknown.includes(name)) throw outdatedError(this.#set.space, catalog, this.#index, 'read it')
    throw new DureError(
      'unavailable',
      `${where}: the index ${name} is still being built: wait for it with index('${name}').ready(), or use query({ index: '${name}' }), which scans until then`,
      { retryable: true },
    )
  }
}

export async function isCurrent({ comparison }: Catalog, call: IndexCall): Promise<boolean> {
  return (await call.get([comparison.key]))[0]!.version === comparison.version
}

function join(tx: unknown, set: IndexSet): ReturnType<JoinIndexRead> {
  const joinRead = (tx as { readonly [internal]?: JoinIndexRead } | null)?.[internal]
  if (typeof joinRead === 'function') return joinRead(set)
  return refuseArgument(
    `tx of an index read is ${described(tx)}`,
    'pass the `tx` of `dure.transact`; to read inside an SQL transaction, pass that to `transact` as its option `tx`',
  )
}
