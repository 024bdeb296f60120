import { checkNames } from '../../../foundation/check-names.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import { validateReadOptions } from '../../../ports/key-value/validation.ts'
import { type Catalog, IndexNotStoredError } from '../indexes/catalog.ts'
import type { DeclaredIndex } from '../indexes/index-definition.ts'
import { boundsOf, indexRangeNames, isWithin, tokenOf } from '../indexes/index-range.ts'
import type { IndexSet } from '../indexes/index-set.ts'
import { binaryOfText } from '../indexes/index-value.ts'
import { isCurrent } from '../indexes/keyspace-index.ts'
import { LookupTypes } from '../indexes/lookup-types.ts'
import { type Hit, hitOf, IndexRead, sortHits } from '../indexes/read-index.ts'
import type { ListedEntry, ListOptions } from '../list-options.ts'
import { checkOnUnreadable } from '../unreadable-entry.ts'
import { type AnyQuery, checkQuery, filterOf, type QueryPage, selected } from './query.ts'

/**
 * Runs a query in the order of an index. While the index is incomplete, it scans the keyspace instead, which gives the
 * same pages and page tokens.
 */
export async function queryIndex<Value>(
  set: IndexSet,
  index: DeclaredIndex,
  list: (options: ListOptions) => AsyncIterable<ListedEntry<Value>>,
  options: AnyQuery<Value>,
): Promise<QueryPage<unknown>> {
  checkQuery(options)
  const { index: choice, where, select, sort, limit = 100, after, partial: _, ...listing } = options
  const { prefix = '', onUnreadable, ...reading } = listing
  validateReadOptions(reading)
  checkOnUnreadable(onUnreadable)
  if (sort !== undefined)
    refuseArgument(
      'the query has both `index` and `sort`',
      'the index gives the order; use index: { name, reverse: true }',
    )
  const range = typeof choice === 'object' ? choice : { name: index.name }
  checkNames('the index of a query', range, { ...indexRangeNames, name: true })
  const bounds = boundsOf(index.name, range, after)
  const isMatch = filterOf(where)
  const isWanted = ({ key, value }: ListedEntry<unknown>): boolean =>
    key.startsWith(prefix) && isMatch(value as Value, key)
  const pageOf = (hits: readonly Hit[]): QueryPage<unknown> => ({
    entries: hits.slice(0, limit).map(({ entry }) => (select ? selected(entry, select) : entry)),
    next: hits.length > limit ? tokenOf(index.name, bounds, hits[limit - 1]!.position) : undefined,
    missing: [],
  })

  const types = new LookupTypes(set, index, range)
  const call = set.call(reading)
  const load = (): Promise<Catalog | undefined> =>
    set.load(call).catch((error: unknown) => {
      // A read-only user cannot store the index definition. Until a writer has, the query scans the keyspace, as it
      // does while the index is being built.
      if (error instanceof IndexNotStoredError) return undefined
      throw error
    })
  let catalog = set.cached?.isReady(index) ? set.cached : await load()
  for (; catalog?.isReady(index); catalog = await load()) {
    const request = { bounds, count: limit + 1, where: isWanted, onUnreadable }
    const hits = await new IndexRead(set.space, index, catalog, call).run(request)
    if (!(await isCurrent(catalog, call))) continue
    await types.checkIndex(hits, catalog, call)
    return { ...pageOf(hits), index: index.name }
  }

  const hits: Hit[] = []
  for await (const entry of list(listing)) {
    const hit = hitOf(set.space, index, binaryOfText(entry.key), entry)
    if (hit === undefined) continue
    types.observe(hit)
    if (isWithin(bounds, hit.position) && isWanted(entry)) hits.push(hit)
    if (hits.length > 2 * limit) sortHits(hits, bounds).splice(limit + 1)
  }
  types.report()
  return pageOf(sortHits(hits, bounds))
}
