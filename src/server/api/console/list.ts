import type { KeyValueStore } from '../../../ports/key-value/key-value-store.ts'
import type { ListPage } from '../../timeline/timeline-json.ts'
import type { Rows } from '../require-reader.ts'
import { takePage } from '../take-page.ts'

/** Lists use eventually consistent reads, so that a node can show its data even while the cluster has no leader. */
export const READING = { consistency: 'eventual', timeoutMs: 2_000 } as const

const PAGE_SIZE = 100

export interface ListQuery {
  /** The owner of the items: a queue or consumer group for dead letters, or a saga's name and id for steps. */
  readonly name?: string | undefined
  /** Returns the items after the one with this name. */
  readonly after?: string | undefined
  /** Excludes audit records that are later than this time. */
  readonly to?: number | undefined
  readonly limit?: number
}

interface Named {
  readonly name: string
}

export interface List<Item> {
  /**
   * Set if the items hold more than names and counts. Returns the rows that they come from, which a node's user must be
   * allowed to read. It is called before the list is read, and again with the items if the query alone gives no rows.
   */
  sourcesOf?(query: ListQuery, items: readonly Item[]): readonly Rows[]
  readPage(store: KeyValueStore, query?: ListQuery): Promise<ListPage<Item>>
}

interface ListDefinition<Found, Item> extends Pick<List<Item>, 'sourcesOf'> {
  /** Set if `find` starts after `query.after`. Otherwise the earlier items are found and skipped. */
  readonly seeks?: true
  find(store: KeyValueStore, query: ListQuery): AsyncIterable<Found>
  /** Reads the rest of an item. It is called only for the items of the requested page. */
  load?(store: KeyValueStore, found: Found): Promise<Item>
}

/** Defines a list of the console. The type of its items follows from `find` and `load`. Times are Unix milliseconds. */
export const list = <Found extends Named, Item extends Named = Found>({
  seeks,
  find,
  load,
  ...rules
}: ListDefinition<Found, Item>): List<Item> => ({
  ...rules,
  async readPage(store, query = {}) {
    const { after, limit = PAGE_SIZE } = query
    const all = find(store, query)
    const rest = after === undefined || seeks ? all : itemsAfter(all, after)
    const { items: page, next } = await takePage(rest, limit, ({ name }) => name)
    const items = load ? await Promise.all(page.map((found) => load(store, found))) : page
    return { items: items as readonly Item[], hasMore: next !== null }
  },
})

async function* itemsAfter<Item extends Named>(all: AsyncIterable<Item>, name: string): AsyncIterable<Item> {
  let hasPassed = false
  for await (const item of all) {
    if (hasPassed) yield item
    else hasPassed = item.name === name
  }
}
