import { DureError } from '../../foundation/errors.ts'
import { Catalog, type CatalogRows, NO_CATALOG } from './catalog.ts'
import type { Grammar, MergePlan } from './mergeable.ts'
import { RowSources, refuseCopies } from './row-source.ts'
import type { WarnOnce } from './shard-dialect.ts'
import type { MergeOptions, ShardTables } from './shard-options.ts'
import type { ShardResult } from './shard-result.ts'

export interface CheckedSearch {
  readonly asked: readonly ShardResult[]
  /** The plan of each result. */
  readonly plans: readonly MergePlan[]
  readonly combine: MergeOptions['combine']
  readonly tables: ShardTables | undefined
  readonly aggregates: ReadonlySet<string>
}

/** How long the schema is cached. A view may be redefined, or a foreign key dropped, at any time. */
const CATALOG_AGE_MS_MAX = 10_000

/** Rejects a search whose rows each shard would return, or that relates rows of different shards. */
export class SourceCheck {
  readonly #grammar: Grammar
  readonly #readCatalog: (shard: string) => Promise<CatalogRows>
  readonly #warn: WarnOnce
  /** The declaration under which each plan has passed. */
  #passed = new WeakMap<MergePlan, ShardTables | undefined>()
  #rows = NO_CATALOG
  #expiresAtMs = Number.POSITIVE_INFINITY

  constructor(grammar: Grammar, readCatalog: (shard: string) => Promise<CatalogRows>, warn: WarnOnce) {
    this.#grammar = grammar
    this.#readCatalog = readCatalog
    this.#warn = warn
  }

  async check(search: CheckedSearch): Promise<void> {
    const { asked, plans, tables } = search
    if (asked.length === 1) return
    if (performance.now() >= this.#expiresAtMs) this.forget()
    for (const [i, plan] of plans.entries()) {
      if (this.#passed.has(plan) && this.#passed.get(plan) === tables) continue
      const { unchecked } = await this.#inspect(asked[i]!, search)
      if (unchecked.size > 0)
        this.#warn(
          'shard-keys-unknown',
          `a search cannot be checked, because the placement of ${[...unchecked].join(' and ')} is unknown. Each shard evaluates it on its own rows, so a join may miss rows, and a reference table appears once for each shard. Call rebalance to declare the shard keys of all tables, and select from those`,
        )
      this.#passed.set(plan, tables)
    }
  }

  /** Discards what is cached of the schema. */
  forget(): void {
    this.#passed = new WeakMap()
    this.#rows = NO_CATALOG
    this.#expiresAtMs = Number.POSITIVE_INFINITY
  }

  /** Most statements need no catalog, so it is read only for an unknown name, and before a refusal. */
  async #inspect({ text, shard }: ShardResult, search: CheckedSearch): Promise<RowSources> {
    try {
      const sources = this.#sourcesOf(text, search)
      if (!sources.hasUnknownName) return sources
    } catch (error) {
      // The refusal is repeated below if it still applies.
      if (!(error instanceof DureError)) throw error
    }
    this.#rows = await this.#readCatalog(shard)
    this.#expiresAtMs = Math.min(this.#expiresAtMs, performance.now() + CATALOG_AGE_MS_MAX)
    return this.#sourcesOf(text, search)
  }

  #sourcesOf(text: string, { combine, tables, aggregates }: CheckedSearch): RowSources {
    const words = [...this.#grammar.wordsOf(text)]
    const sources = new RowSources(new Catalog(this.#rows, tables, this.#grammar), aggregates)
    if (sources.isSharded(words)) return sources
    // The shards return duplicates. That is harmless for `distinct`, `min` and `max`, if there is no join or subquery
    // that could make the rows differ between shards.
    const isUniform = words.indexOf('select') === words.lastIndexOf('select') && !words.includes('join')
    if (combine !== undefined && !Object.values(combine).includes('sum') && isUniform) return sources
    return refuseCopies(false)
  }
}
