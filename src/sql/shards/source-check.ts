import { DureError } from '../../foundation/errors.ts'
import { Catalog, type CatalogRows, NO_CATALOG } from './catalog.ts'
import type { Grammar, MergePlan } from './mergeable.ts'
import { RowSources, refuseCopies } from './row-source.ts'
import type { MergeOptions, ShardTables } from './shard-options.ts'
import type { ShardResult } from './shard-result.ts'

export interface CheckedSearch {
  readonly asked: readonly ShardResult[]
  /** The plan of each result. */
  readonly plans: readonly MergePlan[]
  readonly combine: MergeOptions['combine']
  readonly tables: ShardTables | undefined
  readonly aggregates: ReadonlySet<string>
  /** The functions that may read tables. */
  readonly tableReaders?: ReadonlySet<string>
}

/** How long the schema is cached. A view may be redefined, or a foreign key dropped, at any time. */
const CATALOG_AGE_MS_MAX = 10_000

/** Rejects a search whose rows each shard would return, or that relates rows of different shards. */
export class SourceCheck {
  readonly #grammar: Grammar
  readonly #readCatalog: (shard: string) => Promise<CatalogRows>
  readonly #reloadTables: () => Promise<ShardTables | undefined>
  /** The declaration under which each plan has passed. */
  #passed = new WeakMap<MergePlan, ShardTables | undefined>()
  #rows = NO_CATALOG
  #expiresAtMs = Number.POSITIVE_INFINITY

  constructor(
    grammar: Grammar,
    readCatalog: (shard: string) => Promise<CatalogRows>,
    reloadTables: () => Promise<ShardTables | undefined>,
  ) {
    this.#grammar = grammar
    this.#readCatalog = readCatalog
    this.#reloadTables = reloadTables
  }

  async check(search: CheckedSearch): Promise<void> {
    const { asked, plans, tables } = search
    if (asked.length === 1) return
    if (performance.now() >= this.#expiresAtMs) this.forget()
    for (const [i, plan] of plans.entries()) {
      if (this.#passed.has(plan) && this.#passed.get(plan) === tables) continue
      await this.#inspect(asked[i]!, search)
      this.#passed.set(plan, tables)
    }
  }

  /** Discards what is cached of the schema. */
  forget(): void {
    this.#passed = new WeakMap()
    this.#rows = NO_CATALOG
    this.#expiresAtMs = Number.POSITIVE_INFINITY
  }

  /**
   * Most statements need no catalog, so it is read only before a refusal. So is the shard map, because another process
   * may have declared a table since.
   */
  async #inspect({ text, shard }: ShardResult, search: CheckedSearch): Promise<void> {
    try {
      return this.#checkText(text, search)
    } catch (error) {
      // The refusal is repeated below if it still applies.
      if (!(error instanceof DureError)) throw error
    }
    this.#rows = await this.#readCatalog(shard)
    this.#expiresAtMs = Math.min(this.#expiresAtMs, performance.now() + CATALOG_AGE_MS_MAX)
    try {
      this.#checkText(text, search)
    } catch (error) {
      // A view needs the catalog every ten seconds, and must not depend on the store for that.
      if (!(error instanceof DureError)) throw error
      this.#checkText(text, { ...search, tables: await this.#reloadTables() })
    }
  }

  #checkText(text: string, { combine, tables, aggregates, tableReaders }: CheckedSearch): void {
    const words = [...this.#grammar.wordsOf(text)]
    const sources = new RowSources(new Catalog(this.#rows, tables, this.#grammar), aggregates, tableReaders)
    if (sources.isSharded(words)) return
    // The shards return duplicates. That is harmless for `distinct`, `min` and `max`, if there is no join or subquery
    // that could make the rows differ between shards.
    const isUniform = words.indexOf('select') === words.lastIndexOf('select') && !words.includes('join')
    if (combine !== undefined && !Object.values(combine).includes('sum') && isUniform) return
    refuseCopies(false)
  }
}
