import { checkNames, FILTER, type Names } from '../../../foundation/check-names.ts'
import { DureError } from '../../../foundation/errors.ts'
import { described } from '../../../foundation/text/described.ts'
import type { ReadOptions } from '../../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import { readNames } from '../../../ports/key-value/names.ts'
import { parseCondition } from '../../../ports/key-value/search/condition.ts'
import { FirstRows, type Ranked } from '../../../ports/key-value/search/first-rows.ts'
import { fieldOf, Order } from '../../../ports/key-value/search/order.ts'
import type { RowSearch } from '../../../ports/key-value/search/row-search.ts'
import { hasCode } from '../../core/classify-error.ts'
import type { IndexRange } from '../indexes/index-range.ts'
import type { IndexValue } from '../indexes/index-value.ts'
import type { ListedEntry, ListOptions } from '../list-options.ts'
import { checkPageSize } from '../page-size.ts'
import type { OnUnreadable } from '../unreadable-entry.ts'

/** The index that a query reads: its name, or its name with a range of index values. */
export type QueryIndex<Indexes = Record<string, IndexValue>> = {
  [Name in keyof Indexes & string]: Name | ({ readonly name: Name } & IndexRange<Indexes[Name]>)
}[keyof Indexes & string]

// biome-ignore lint/suspicious/noExplicitAny: `QueryOptions<Value>` must fit a keyspace with any indexes
export interface QueryOptions<Value, Indexes = any> extends ReadOptions {
  /**
   * Reads the rows of an index, in its order, instead of scanning: `'joined'` or `{ name: 'joined', reverse: true }`. It
   * cannot be combined with `sort`. Until the index is built, a scan gives the same result.
   */
  readonly index?: QueryIndex<Indexes> | undefined
  /** Reads only the keys that start with this string. */
  readonly prefix?: string | undefined
  /**
   * A condition such as `'price < 500'`, which a cluster's nodes can evaluate, or a function of the value and the key,
   * which runs in this process. Build a condition that contains a user's input with the `condition` tag. By default all
   * entries match.
   */
  readonly where?: string | ((value: Value, key: string) => boolean) | undefined
  /**
   * The fields to sort by, such as `createdAt:desc` or `address.city,name`. The default is key order. Strings compare
   * as with JavaScript's `<`, and entries without the field come last.
   */
  readonly sort?: string | undefined
  /** The page size (default 100, at most 10,000). */
  readonly limit?: number | undefined
  /** The `next` token of the previous page. It is valid in any process, also after partitions are split or moved. */
  readonly after?: string | undefined
  /**
   * Skips the partitions that do not respond within `timeoutMs`, and lists them in `missing`. By default the query
   * fails.
   */
  readonly partial?: boolean | undefined
  /** How to handle values that cannot be decoded, as in `list`. */
  readonly onUnreadable?: OnUnreadable | undefined
}

export interface QueryPage<Value> {
  readonly entries: readonly ListedEntry<Value>[]
  /** The token to pass as `after` for the next page. Undefined on the last page. */
  readonly next: string | undefined
  /** The partitions whose entries may be missing. Always empty without `partial`. */
  readonly missing: readonly number[]
  /** The name of the index that was read. Absent if the query scanned the keyspace. */
  readonly index?: string
}

export type AnyQuery<Value> = QueryOptions<Value, Record<string, IndexValue>> & {
  readonly select?: readonly string[] | undefined
}
export type List<Value> = (
  options: ListOptions,
  onMissing?: (partition: number) => void,
  search?: RowSearch,
) => AsyncIterable<ListedEntry<Value>>

const names: Names<AnyQuery<unknown>> = {
  index: true,
  prefix: FILTER,
  where: FILTER,
  select: true,
  sort: true,
  limit: true,
  after: true,
  partial: true,
  onUnreadable: true,
  ...readNames,
}
const misplaced = {
  filter: { meant: 'where' },
  orderBy: { meant: 'sort' },
  cursor: { meant: 'after' },
  next: { meant: 'after' },
  offset: 'pass the `next` of the previous page as `after`',
  from: 'a query takes a `prefix`, or `where` with the key',
  to: 'a query takes a `prefix`, or `where` with the key',
  reverse: 'use `sort`, as in createdAt:desc, or `index: { name, reverse: true }`',
}

/** How often a query starts its scan again after the node that held its snapshot was lost. */
const RESTARTS_MAX = 3

/** Runs a query. Unlike a list, it has returned nothing when its scan fails, so it can start again. */
export async function runQuery<Value>(
  list: List<Value>,
  options: AnyQuery<Value>,
): Promise<QueryPage<unknown>> {
  checkQuery(options)
  const { onUnreadable } = options
  const reported = new Set<string>()
  const reportOnce: OnUnreadable = (entry) => {
    if (reported.has(entry.key)) return
    reported.add(entry.key)
    return onUnreadable!(entry)
  }
  const scanned = typeof onUnreadable === 'function' ? { ...options, onUnreadable: reportOnce } : options
  for (let restarts = 0; ; restarts++) {
    try {
      return await scanOnce(list, scanned)
    } catch (error) {
      if (restarts === RESTARTS_MAX || !hasCode(error, 'snapshot-expired')) throw error
    }
  }
}

/**
 * Runs a query by scanning the entries once. It holds at most two pages of results in memory. `list` may leave out the
 * entries that the search does not need, and the result is the same whether or not it does.
 */
async function scanOnce<Value>(list: List<Value>, options: AnyQuery<Value>): Promise<QueryPage<unknown>> {
  const { where, select, sort, limit = 100, after, partial, index: _, ...listing } = options
  const order = new Order(sort)
  const last = after === undefined ? undefined : order.positionIn(after)
  // The store returns entries in key order, so an unsorted query can stop when its page is full.
  const isByKey = sort === undefined
  const from = isByKey && last !== undefined ? `${last.key}\0` : undefined
  const missing = new Set<number>()
  const isMatch = filterOf(where)
  // One extra entry is kept to detect whether another page follows.
  const count = limit + 1
  const first = new FirstRows<ListedEntry<Value>>(order, count, { after: last })
  const inKeyOrder: Ranked<ListedEntry<Value>>[] = []
  const cutoff = (): string | undefined => {
    const position = first.cutoff()
    return position && order.tokenOf(position)
  }
  const search =
    typeof where === 'function' ? undefined : { where, count, ...(!isByKey && { sort, after, cutoff }) }
  for await (const row of list({ ...listing, from }, partial ? (id) => missing.add(id) : undefined, search)) {
    if (row.siblings !== undefined) {
      const found = `the key ${JSON.stringify(row.key)} has ${row.siblings.length} siblings, and a query needs one value for each key`
      throw new DureError(
        'unsupported',
        `${found}: use list, or resolve them with a put that has \`replaces\``,
      )
    }
    if (!isMatch(row.value, row.key)) continue
    const position = order.positionOf(row.key, row.value)
    if (!isByKey) first.add(position, row)
    else if (inKeyOrder.push({ position, row }) === count) break
  }
  const found = isByKey ? inKeyOrder : first.sorted()
  return {
    entries: found.slice(0, limit).map(({ row }) => (select ? selected(row, select) : row)),
    next: found.length > limit ? order.tokenOf(found[limit - 1]!.position) : undefined,
    missing: [...missing].sort((a, b) => a - b),
  }
}

/** Turns either form of `where` into a test. Throws `invalid` for a malformed condition. */
export function filterOf<Value>(where: QueryOptions<Value>['where']): (value: Value, key: string) => boolean {
  if (where === undefined) return () => true
  if (typeof where === 'string') {
    const matches = parseCondition(where)
    return (value) => matches(value)
  }
  return (value, key) => {
    const result: unknown = where(value, key)
    // The promise of an async filter would always be truthy.
    if (result instanceof Promise) refuseArgument('where returned a promise', 'pass a synchronous function')
    return Boolean(result)
  }
}

export function selected(entry: ListedEntry<unknown>, select: readonly string[]): ListedEntry<unknown> {
  const fields = select.map((name) => [name, fieldOf(entry.value, name.split('.'))] as const)
  return { ...entry, value: Object.fromEntries(fields.filter(([, value]) => value !== undefined)) }
}

export function checkQuery<Value>(options: AnyQuery<Value>): void {
  checkNames('the options of a query', options, names, misplaced)
  const { where, select = [], limit = 1, partial = false } = options
  if (where !== undefined && typeof where !== 'function' && typeof where !== 'string')
    refuseArgument(`where is ${described(where)}`, "pass a condition such as 'price < 10', or a function")
  if (!Array.isArray(select) || select.some((name) => typeof name !== 'string' || name === ''))
    refuseArgument(`select is ${described(select)}`, 'pass an array of field names')
  checkPageSize(limit)
  if (typeof partial !== 'boolean') refuseArgument(`partial is ${described(partial)}`, 'use true or false')
}
