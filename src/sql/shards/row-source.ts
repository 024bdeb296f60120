import { refuseMerge } from './refuse-merge.ts'
import type { ShardTables } from './shard-options.ts'
import { clausesIn, conjunctsOf, is, isQuery, type Node, type Nodes, nest, split } from './token-tree.ts'

/** Built-in table functions that read no table, and so return the same rows on every shard. */
const GENERATOR = /^(generate_(series|subscripts)|unnest|jsonb?_\w+|regexp_\w+|string_to_table|xmltable)$/
const JOIN_KIND = /^(natural|inner|cross|left|right|full|outer)$/
/** Tokens that cannot name a column: literals, parameters, operators and common keywords. */
const NOT_A_COLUMN = /^(\d+$|[^\w"\u0080-\uffff]|(and|or|not|is|null|in|like|between|true|false)$)/

/** A table, function or subquery in a `from` clause. */
interface Source {
  readonly alias: string
  /** The table's name, if the source is one and its columns are not renamed. */
  readonly table?: string | undefined
  /** Whether each of its rows is produced by exactly one shard. */
  readonly isSharded: boolean
  /** The columns that hold the shard key. Undefined for a source that `rebalance` has not described. */
  readonly keys: readonly string[] | undefined
}
type Sources = readonly Source[]
/** Two sources whose joined rows are on one shard. */
type Link = readonly [Source, Source]

/** A foreign key of one column. Each shard enforces it, so a row and its parent are on the same shard. */
export type Reference = Readonly<Record<'child' | 'own' | 'parent' | 'other', string>>

/** A column name, and the sources that it may belong to. An expression has none. */
interface Column {
  readonly name: string
  readonly candidates: Sources
}

interface Scope {
  /** The common table expressions. */
  readonly named: ReadonlyMap<string, Source>
  /** The sources of the enclosing queries, innermost first. */
  readonly outer: Sources
}

/** Finds where the rows of a statement come from, and refuses one that relates rows of different shards. */
export class RowSources {
  readonly #fold: (name: string) => string
  readonly #keys: ReadonlyMap<string, string | null>
  readonly #references: readonly Reference[]

  /** `tables` is the argument of the last `rebalance`. An unlisted table counts as sharded. */
  constructor(
    tables: ShardTables | undefined,
    references: readonly Reference[],
    fold: (name: string) => string,
  ) {
    this.#references = references
    this.#fold = fold
    this.#keys = new Map(Object.entries(tables ?? {}).map(([name, key]) => [this.#plain(name), key]))
  }

  /** Whether exactly one shard produces each row of the statement. */
  isSharded(words: readonly string[]): boolean {
    return this.#query(nest(words), { named: new Map(), outer: [] }).isSharded
  }

  #plain(name: Node | undefined): string {
    return typeof name === 'string' ? this.#fold(name.replaceAll('"', '')) : ''
  }

  /** A subquery that is tied to the shard key of an outer row finds all its rows locally, so it is not sharded. */
  #query(nodes: Nodes, { named: inherited, outer }: Scope): Source {
    const { with: common = [], table, from = table ?? [], ...clauses } = clausesIn(nodes)
    const { select = ['*'], where = [] } = clauses
    const named = new Map(inherited)
    for (const [name, ...rest] of split(common)) {
      const body = rest.findLast((node) => typeof node !== 'string')
      if (body === undefined) continue
      const source = this.#query(body, { named, outer })
      named.set(this.#plain(name), rest[0] === 'as' ? source : { ...source, keys: source.keys && [] })
    }
    const links: Link[] = []
    const isPaddingHarmless = (kept: Source, padded: Source) =>
      this.#ignoresPadding(select, where, kept, padded)
    const sources = this.#from(from, { named, outer }, links, isPaddingHarmless)
    links.push(...this.#links(where, sources, outer))
    const scope = { named, outer: [...sources, ...outer] }
    const semiJoins = conjunctsOf(where)
      .filter((term) => term.at(-2) === 'in' && keyOwner(this.#column(term.slice(0, -2), sources, outer)))
      .map((term) => term.at(-1)!)
    for (const clause of Object.values(clauses)) this.#checkSubqueries(clause!, scope, semiJoins)

    const sharded = sources.filter(({ isSharded }) => isSharded)
    const local = reachable(outer, links)
    if (sharded.every((source) => local.has(source))) return { alias: '', isSharded: false, keys: [] }
    checkLinked(sources, links)
    const keys = split(select).flatMap((term) => {
      if (term.at(-1) === '*')
        return sharded.flatMap(({ alias, keys = [] }) =>
          term.length === 1 || alias === this.#plain(term[0]) ? keys : [],
        )
      return keyOwner(this.#column(withoutAlias(term), sources)) ? [this.#plain(term.at(-1))] : []
    })
    return { alias: sharded[0]!.alias, isSharded: true, keys: sources.some(isUndeclared) ? undefined : keys }
  }

  /** `semiJoins` are the right sides of `key in (…)` conditions. */
  #checkSubqueries(nodes: Nodes, scope: Scope, semiJoins: Nodes = []): void {
    for (const node of nodes) {
      if (typeof node === 'string') continue
      if (!isQuery(node)) {
        this.#checkSubqueries(node, scope, semiJoins)
        continue
      }
      const { alias, isSharded, keys } = this.#query(node, scope)
      if (!isSharded) continue
      if (!scope.outer.some((source) => source.isSharded)) refuseCopies(nodes.includes('exists'))
      if (keys === undefined || scope.outer.some(isUndeclared)) continue
      if (keys.length === 0 || !semiJoins.includes(node)) refuseUnlinked(alias)
    }
  }

  /** Returns the sources of a `from` clause, and adds the links of its joins to `links`. */
  #from(
    nodes: Nodes,
    scope: Scope,
    links: Link[],
    isPaddingHarmless?: (kept: Source, padded: Source) => boolean,
  ): Sources {
    const all: Source[] = []
    const chains = nodes.length === 0 ? [] : split(nodes)
    for (const chain of chains) {
      const left: Source[] = []
      const parts = split(chain, /^(straight_)?join$/)
      let kinds: Nodes = []
      for (const part of parts) {
        const end = part.findLastIndex((node, i) => !is(node, JOIN_KIND) || part[i - 1] === '.') + 1
        const [item = [], condition = [], nested] = split(part.slice(0, end), /^(on|using)$/)
        if (nested !== undefined)
          refuseMerge('a join has two conditions', 'put the nested join in parentheses')
        const right = this.#item(item, scope, [...left, ...all], links)
        const both = [...left, ...right]
        this.#checkSubqueries(condition, { ...scope, outer: [...both, ...scope.outer] })
        const shared = kinds.includes('natural')
          ? right.flatMap(({ keys = [] }) => keys)
          : part.includes('using') && [...condition[0]!]
        const found = shared
          ? shared.flatMap((name) => this.#equate(this.#column([name], left), this.#column([name], right)))
          : this.#links(condition, both, [])
        const sides: (readonly [kept: Sources, padded: Sources])[] = []
        if (kinds.includes('left') || kinds.includes('full')) sides.push([left, right])
        if (kinds.includes('right') || kinds.includes('full')) sides.push([right, left])
        if (sides.length === 0) links.push(...found)
        const isOnlyJoin =
          chains.length === 1 && parts.length === 2 && both.length === 2 && sides.length === 1
        for (const [kept, padded] of sides) {
          if (!padded.some(({ isSharded }) => isSharded)) continue
          if (kept.some(({ isSharded }) => isSharded)) linkOuterJoin(padded, both, found, links)
          else if (!isOnlyJoin || !isPaddingHarmless?.(kept[0]!, padded[0]!)) refuseCopies(false)
        }
        left.push(...right)
        kinds = part.slice(end)
      }
      all.push(...left)
    }
    return all
  }

  #item(nodes: Nodes, scope: Scope, before: Sources, links: Link[]): Sources {
    const [first = '', ...rest] = nodes
    const lateral = { ...scope, outer: [...before, ...scope.outer] }
    if (first === 'lateral' || first === 'only') return this.#item(rest, lateral, [], links)
    if (typeof first !== 'string') {
      if (isQuery(first)) return [this.#aliased(this.#query(first, scope), rest)]
      if (rest.length === 0) return this.#from(first, scope, links)
      return [this.#aliased(this.#query(['from', ...first], scope), rest)]
    }
    const isQualified = rest[0] === '.'
    const alias = this.#plain(isQualified ? rest[1] : first)
    const after = rest.slice(isQualified ? 2 : 0)
    if (Array.isArray(after[0])) {
      this.#checkSubqueries(after, lateral)
      // Any function but a built-in generator may read a sharded table.
      const isSharded = !GENERATOR.test(alias)
      return [this.#aliased({ alias, isSharded, keys: isSharded ? undefined : [] }, after.slice(1))]
    }
    const common = isQualified ? undefined : scope.named.get(alias)
    const qualified = `${this.#plain(first)}.${alias}`
    const table = isQualified && this.#keys.has(qualified) ? qualified : alias
    const key = first === 'dual' ? null : this.#keys.get(table)
    const keys = key === null ? [] : key === undefined ? undefined : [this.#fold(key)]
    return [this.#aliased({ ...(common ?? { isSharded: key !== null, keys, table }), alias }, after)]
  }

  #aliased(source: Source, nodes: Nodes): Source {
    const [alias, columns] = nodes[0] === 'as' ? nodes.slice(1) : nodes
    if (alias === undefined || is(columns, /^(index|key)$/)) return source
    // A column list renames the columns by position, which hides the shard key.
    const renamed = Array.isArray(columns) && { table: undefined, keys: source.keys && [] }
    return { ...source, ...renamed, alias: this.#plain(alias) }
  }

  #links(condition: Nodes, sources: Sources, outer: Sources): readonly Link[] {
    return conjunctsOf(condition).flatMap((term) => {
      const [left = [], right, more] = split(term, /^=$/)
      if (right === undefined || more !== undefined) return []
      return this.#equate(this.#column(left, sources, outer), this.#column(right, sources, outer))
    })
  }

  #equate(left: Column, right: Column): readonly Link[] {
    const owner = ({ name, candidates }: Column, table: string, column: string) =>
      candidates.find(
        (source) => source.isSharded && source.table === this.#plain(table) && name === this.#fold(column),
      )
    return this.#references
      .flatMap(({ child, own, parent, other }) => [
        ...linkOf(owner(left, child, own), owner(right, parent, other)),
        ...linkOf(owner(right, child, own), owner(left, parent, other)),
      ])
      .concat(linkOf(keyOwner(left), keyOwner(right)))
  }

  /** A column of an outer query must be qualified, because an inner column may hide it. */
  #column(term: Nodes, sources: Sources, outer: Sources = []): Column {
    const name = this.#plain(term.at(-1))
    if (term.length === 1) return { name, candidates: sources }
    const isQualified = term.every((node, i) => i % 2 === 0 || node === '.')
    const source = [...sources, ...outer].find(({ alias }) => alias === this.#plain(term.at(-3)))
    return { name, candidates: isQualified && source ? [source] : [] }
  }

  /**
   * Each shard pads the reference rows that have no match there. That is harmless if the query only aggregates columns
   * of the padded side, because aggregates skip nulls, and groups and filters by the kept side.
   */
  #ignoresPadding(select: Nodes, where: Nodes, kept: Source, padded: Source): boolean {
    const usesOnlyKept = (nodes: Nodes): boolean =>
      nodes.every((node, i) => {
        if (typeof node !== 'string') return usesOnlyKept(node)
        if (nodes[i + 1] === '.') return this.#plain(node) === kept.alias
        return is(nodes[i - 1], /^(\.|collate)$/) || NOT_A_COLUMN.test(node)
      })
    const skipsPadding = ([name, of = '']: Nodes) =>
      is(name, /^(count|sum|min|max)$/) &&
      of.length === 3 &&
      of[1] === '.' &&
      this.#plain(of[0]) === padded.alias
    const terms = split(select).map(withoutAlias)
    return (
      terms.some(skipsPadding) &&
      terms.every((term) => skipsPadding(term) || usesOnlyKept(term)) &&
      usesOnlyKept(where)
    )
  }
}

const withoutAlias = (term: Nodes): Nodes => (term.at(-2) === 'as' ? term.slice(0, -2) : term)
const keyOwner = ({ name, candidates }: Column): Source | undefined =>
  candidates.find(({ keys }) => keys?.includes(name))
const isUndeclared = ({ keys }: Source): boolean => keys === undefined
const linkOf = (one: Source | undefined, other: Source | undefined): Link[] =>
  one && other ? [[one, other]] : []

function reachable(from: Sources, links: readonly Link[]): ReadonlySet<Source> {
  const found = new Set(from)
  for (const source of found)
    for (const link of links) if (link.includes(source)) found.add(link[0]).add(link[1])
  return found
}

function checkLinked(sources: Sources, links: readonly Link[]): void {
  const sharded = sources.filter(({ isSharded }) => isSharded)
  const linked = reachable(sharded.slice(0, 1), links)
  const apart = sharded.find((source) => !linked.has(source))
  if (apart !== undefined && !sources.some(isUndeclared)) refuseUnlinked(apart.alias)
}

/** The condition of an outer join removes no kept rows, so it only ties the padded side to one kept source. */
function linkOuterJoin(padded: Sources, both: Sources, found: readonly Link[], links: Link[]): void {
  checkLinked(padded, links)
  const across = found.find(([one, other]) => padded.includes(one) !== padded.includes(other))
  if (across !== undefined) links.push(across)
  else if (!both.some(isUndeclared)) refuseUnlinked(padded[0]!.alias)
}

const UNLINKED = 'is not joined by its shard key or a foreign key'
export const isUnlinked = (error: unknown): boolean => (error as Error).message.includes(UNLINKED)

function refuseUnlinked(alias: string): never {
  refuseMerge(
    `${alias} ${UNLINKED}, so its matching rows may be on another shard`,
    'add an equality of the shard keys to the join or subquery, as in "and o.customer = c.id"',
  )
}

export function refuseCopies(hasExists: boolean): never {
  refuseMerge(
    'its rows do not all come from a sharded table, so every shard would return its own copy of them',
    hasExists
      ? 'replace exists with "select 1 from … where … limit 1" and { limit: 1 }, and test whether there is a row'
      : 'select from a sharded table, aggregate only its qualified columns after an outer join, ask one shard with on(id), or ask every shard with each',
  )
}
