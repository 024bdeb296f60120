import type { Grammar } from './mergeable.ts'
import type { ShardTables } from './shard-options.ts'
import { type Column, nameOf, type Source } from './source.ts'
import { type Nodes, nest } from './token-tree.ts'

type Rows = readonly Readonly<Record<string, string | null>>[]

/** The schema of one shard, as its dialect reads it. Flags are `'1'` or `'0'`. */
export interface CatalogRows {
  /** `owner`, `name`, `required` and `distinctive`, which means that the column alone is a unique key. */
  readonly columns: Rows
  /** `child`, `own`, `parent` and `other` of each foreign key of one column. */
  readonly references: Rows
  /** `name` and `definition`. The definition is empty if the user may not read it. */
  readonly views: Rows
}

export const NO_CATALOG: CatalogRows = { columns: [], references: [], views: [] }

/** Describes tables from their declared shard keys and from the schema. */
export class Catalog {
  readonly #rows: CatalogRows
  readonly #grammar: Grammar
  readonly #keys: ReadonlyMap<string, string | null>

  constructor(rows: CatalogRows, tables: ShardTables | undefined, grammar: Grammar) {
    this.#rows = rows
    this.#grammar = grammar
    this.#keys = new Map(Object.entries(tables ?? {}).map(([name, key]) => [this.#plain(name), key]))
  }

  has(table: string): boolean {
    return this.#keys.has(table) || this.#rows.columns.some(({ owner }) => this.#plain(owner) === table)
  }

  definitionOf(view: string): Nodes | undefined {
    const row = this.#rows.views.find(({ name }) => this.#plain(name) === view)
    return row && nest([...this.#grammar.wordsOf(row.definition ?? '')])
  }

  /** Undefined for a table that `rebalance` has not listed. */
  sourceOf(table: string): Source | undefined {
    const key = this.#keys.get(table)
    if (key === undefined) return undefined
    const own = this.#rows.columns.filter(({ owner }) => this.#plain(owner) === table)
    const columns = new Map<string, Column>()
    for (const row of own) {
      const name = this.#plain(row.name)
      columns.set(name, {
        anchors: key ? this.#anchorsOf(table, name) : [],
        isRequired: row.required === '1',
      })
    }
    if (key) {
      const { anchors = [], isRequired = false } = columns.get(this.#plain(key)) ?? {}
      columns.set(this.#plain(key), { anchors: [...anchors, 'shard key'], isRequired })
    }
    return { alias: table, isSharded: key !== null, columns, isComplete: own.length > 0 }
  }

  /** Each shard enforces foreign keys, so a row is on the shard of the one row that it refers to. */
  #anchorsOf(table: string, column: string): readonly string[] {
    const parents = this.#rows.references
      .filter(({ child, own }) => this.#plain(child) === table && this.#plain(own) === column)
      .map(({ parent, other }) => [this.#plain(parent), this.#plain(other)] as const)
    return [[table, column] as const, ...parents]
      .filter(([owner, name]) => this.#keys.get(owner) && this.#isUnique(owner, name))
      .map(([owner, name]) => `${owner}.${name}`)
  }

  #isUnique(table: string, column: string): boolean {
    return this.#rows.columns.some(
      (row) =>
        row.distinctive === '1' && this.#plain(row.owner) === table && this.#plain(row.name) === column,
    )
  }

  #plain(name: string | null | undefined): string {
    return this.#grammar.fold(nameOf(name ?? ''))
  }
}
