import type { Catalog } from './catalog.ts'
import { Padding } from './padding.ts'
import { refuseMerge } from './refuse-merge.ts'
import {
  type Column,
  findColumn,
  type Link,
  linkOf,
  linksIn,
  nameOf,
  reachable,
  type Source,
  type Sources,
  shareAnchor,
  termsOfRow,
  UNKNOWN_COLUMN,
} from './source.ts'
import {
  clausesIn,
  conjunctsOf,
  is,
  isQuery,
  type Nodes,
  nest,
  positiveTermsOf,
  split,
  withoutAlias,
} from './token-tree.ts'

/** Built-in table functions that read no table, and so return the same rows on every shard. */
const GENERATOR = /^(generate_(series|subscripts)|unnest|jsonb?_\w+|regexp_\w+|string_to_table|xmltable)$/
const JOIN_KIND = /^(natural|inner|cross|left|right|full|outer)$/
const BEFORE_OPERAND = /^(and|or|not|when|then|else|,)$/
const NOT_INSPECTED = /^(union|intersect|except|over|rollup)$/
const CUT = /^(limit|offset|fetch)$/

const SAME_EVERYWHERE = { isSharded: false, columns: new Map(), isComplete: false }

interface Scope {
  /** The common table expressions. */
  readonly named: ReadonlyMap<string, Source>
  /** The sources of the enclosing queries, innermost first. */
  readonly outer: Sources
}
const TOP: Scope = { named: new Map(), outer: [] }

interface Query extends Source {
  /** The columns of the select list, in order. */
  readonly selected: readonly Column[]
  /** Whether the rows of each group, or the rows that `distinct` joins, are on one shard. */
  readonly hasLocalGroups: boolean
}

/** Finds where the rows of one statement come from, and refuses it if it relates rows of different shards. */
export class RowSources {
  readonly #catalog: Catalog
  readonly #aggregates: ReadonlySet<string>
  readonly #tableReaders: ReadonlySet<string> | undefined
  /** The sources that an outer join may pad with nulls. */
  readonly #nullable = new Set<Source>()
  readonly #openViews = new Set<string>()

  constructor(catalog: Catalog, aggregates: ReadonlySet<string>, tableReaders?: ReadonlySet<string>) {
    this.#catalog = catalog
    this.#aggregates = aggregates
    this.#tableReaders = tableReaders
  }

  /** Whether exactly one shard produces each row of the statement. */
  isSharded(words: readonly string[]): boolean {
    const nodes = nest(words)
    this.#checkCalls(nodes)
    return this.#query(nodes, TOP).isSharded
  }

  #checkCalls(nodes: Nodes): void {
    for (const [i, node] of nodes.entries()) {
      if (typeof node === 'string') continue
      const name = nameOf(nodes[i - 1])
      if (this.#tableReaders?.has(name)) refuseFunction(name, 'declare it immutable if it reads none')
      this.#checkCalls(node)
    }
  }

  /** A subquery that is tied to the shard key of an outer row finds all its rows locally, so it is not sharded. */
  #query(nodes: Nodes, { named: inherited, outer }: Scope): Query {
    const { with: common = [], table, from = table ?? [], ...clauses } = clausesIn(nodes)
    const { select: listed = ['*'], where = [], group } = clauses
    const select = listed.slice(listed[0] === 'distinct' ? 1 : 0)
    const named = new Map(inherited)
    for (const [name, ...rest] of split(common)) {
      const body = rest.findLast((node) => typeof node !== 'string')
      if (body === undefined) continue
      named.set(nameOf(name), aliased(this.#query(body, { named, outer }), [name!, ...rest]))
    }
    const links: Link[] = []
    const paddings: Padding[] = []
    const sources = this.#from(from, { named, outer }, links, paddings)
    if (!paddings.every((padding) => padding.isIgnoredBy(select, where, sources))) refuseCopies(false)
    links.push(...linksIn(where, sources, outer))
    for (const clause of Object.values({ ...clauses, select }))
      this.#checkSubqueries(clause, sources, { named, outer }, positiveTermsOf(where))

    const sharded = sources.filter(({ isSharded }) => isSharded)
    const local = reachable(outer, links)
    if (sharded.every((source) => local.has(source)))
      return { ...SAME_EVERYWHERE, alias: '', selected: [], hasLocalGroups: true }
    this.#checkLinked(sources, links)
    const columns = this.#columnsOf(select, where, sources)
    const grouped = group
      ? split(group.slice(1)).map((term) => findColumn(term, sources))
      : columns.map(([, column]) => column)
    return {
      alias: sharded[0]!.alias,
      isSharded: true,
      columns: new Map(columns),
      isComplete: false,
      selected: split(select).some((term) => term.at(-1) === '*') ? [] : columns.map(([, column]) => column),
      hasLocalGroups: grouped.some((column) => column?.anchors.length),
    }
  }

  #columnsOf(select: Nodes, where: Nodes, sources: Sources): readonly (readonly [string, Column])[] {
    const present = conjunctsOf(where).map((term) => term.join())
    return split(select).flatMap((term) => {
      if (term.at(-1) === '*')
        return sources
          .filter(({ alias }) => term.length === 1 || alias === nameOf(term.at(-3)))
          .flatMap(({ columns }) => [...columns])
          .filter(([, { anchors }]) => anchors.length > 0)
          .map(([name, { anchors }]) => [name, { anchors, isRequired: false }] as const)
      const { anchors, isRequired } = this.#column(withoutAlias(term), sources, [])
      const isFiltered = present.includes(`${withoutAlias(term)},is,not,null`)
      return [[nameOf(term.at(-1)), { anchors, isRequired: isRequired || isFiltered }] as const]
    })
  }

  #column(term: Nodes, sources: Sources, outer: Sources): Column {
    const found = findColumn(term, sources, outer)
    if (found === undefined) return UNKNOWN_COLUMN
    return { anchors: found.anchors, isRequired: found.isRequired && !this.#nullable.has(found.source) }
  }

  /** `filters` are the terms of the enclosing condition in which null has the same effect as false. */
  #checkSubqueries(nodes: Nodes, sources: Sources, scope: Scope, filters: readonly Nodes[] = []): void {
    const visible = [...sources, ...scope.outer]
    for (const [i, node] of nodes.entries()) {
      if (typeof node === 'string') continue
      if (!isQuery(node)) {
        this.#checkSubqueries(node, sources, scope, filters)
        continue
      }
      const query = this.#query(node, { ...scope, outer: visible })
      if (!query.isSharded) continue
      if (!visible.some(({ isSharded }) => isSharded)) refuseCopies(nodes.includes('exists'))
      const operands = operandsOfIn(nodes.slice(0, i)).map((term) => this.#column(term, sources, scope.outer))
      // A null on another shard would turn false into null.
      const isExact =
        filters.some((term) => term.at(-1) === node && !term.includes('not')) ||
        [...operands, ...query.selected].every(({ isRequired }) => isRequired)
      if (!isExact || !operands.some((operand, at) => shareAnchor(operand, query.selected[at])))
        refuseUnlinked(query.alias)
    }
  }

  /** Returns the sources of a `from` clause, and adds the links and the surplus rows of its joins to the lists. */
  #from(nodes: Nodes, scope: Scope, links: Link[], paddings?: Padding[]): Sources {
    const all: Source[] = []
    const chains = nodes.length === 0 ? [] : split(nodes)
    for (const chain of chains) {
      const left: Source[] = []
      let kinds: Nodes = []
      let padding: Padding | undefined
      for (const part of split(chain, /^(straight_)?join$/)) {
        const end = part.findLastIndex((node, i) => !is(node, JOIN_KIND) || part[i - 1] === '.') + 1
        const [item = [], condition = [], nested] = split(part.slice(0, end), /^(on|using)$/)
        if (nested !== undefined)
          refuseMerge('a join has two conditions', 'put the nested join in parentheses')
        const right = this.#item(item, scope, [...left, ...all], links)
        const both = [...left, ...right]
        this.#checkSubqueries(condition, both, scope, positiveTermsOf(condition))
        const shared = kinds.includes('natural')
          ? right.flatMap(({ columns }) => [...columns.keys()].map((name) => `"${name}"`))
          : part.includes('using') && [...condition[0]!]
        const found = shared
          ? shared.flatMap((name) => linkOf(findColumn([name], left), findColumn([name], right)))
          : linksIn(condition, both)
        const keepsLeft = kinds.includes('left') || kinds.includes('full')
        const keepsRight = kinds.includes('right') || kinds.includes('full')
        if (padding !== undefined) {
          const isUnmatched = shared ? found.length > 0 : padding.isRejectedBy(condition, both)
          if (keepsRight && (keepsLeft || !isUnmatched)) refuseCopies(false)
          if (!isUnmatched) padding.join(right, shared ? undefined : condition)
          else if (keepsLeft) padding.extend(right)
          else padding = undefined
        }
        if (!keepsLeft && !keepsRight) links.push(...found)
        if (keepsLeft) padding = this.#outerJoin(left, right, found, links) ?? padding
        if (keepsRight) padding = this.#outerJoin(right, left, found, links) ?? padding
        left.push(...right)
        kinds = part.slice(end)
      }
      // Another chain may depend on the surplus rows of this one.
      if (chains.length > 1) padding?.join([], undefined)
      if (padding !== undefined) (paddings ?? refuseCopies(false)).push(padding)
      all.push(...left)
    }
    return all
  }

  /** The condition of an outer join removes no kept rows, so it only ties the padded side to one kept source. */
  #outerJoin(kept: Sources, padded: Sources, found: readonly Link[], links: Link[]): Padding | undefined {
    for (const source of padded) this.#nullable.add(source)
    if (!padded.some(({ isSharded }) => isSharded)) return undefined
    this.#checkLinked(padded, links)
    if (!kept.some(({ isSharded }) => isSharded)) return new Padding(padded)
    const across = found.find(([one, other]) => padded.includes(one) !== padded.includes(other))
    links.push(across ?? refuseUnlinked(padded[0]!.alias))
    return undefined
  }

  #item(nodes: Nodes, scope: Scope, before: Sources, links: Link[]): Sources {
    const [first = '', ...rest] = nodes
    const lateral = { ...scope, outer: [...before, ...scope.outer] }
    if (first === 'lateral' || first === 'only') return this.#item(rest, lateral, [], links)
    if (typeof first !== 'string') {
      if (isQuery(first)) return [aliased(this.#query(first, scope), rest)]
      if (rest.length === 0) return this.#from(first, scope, links)
      return [aliased(this.#query(['from', ...first], scope), rest)]
    }
    const isQualified = rest[0] === '.'
    const alias = nameOf(isQualified ? rest[1] : first)
    const after = rest.slice(isQualified ? 2 : 0)
    if (Array.isArray(after[0])) {
      this.#checkSubqueries(after, [], lateral)
      // Any function but a built-in generator may read a sharded table.
      if (!GENERATOR.test(alias)) refuseFunction(alias, 'call it on one shard with on(id)')
      return [aliased({ ...SAME_EVERYWHERE, alias }, after.slice(1))]
    }
    if (first === 'dual') return [{ ...SAME_EVERYWHERE, alias }]
    const common = isQualified ? undefined : scope.named.get(alias)
    const qualified = `${nameOf(first)}.${alias}`
    const table = isQualified && this.#catalog.has(qualified) ? qualified : alias
    return [aliased({ ...(common ?? this.#table(table)), alias }, after)]
  }

  #table(name: string): Source {
    const definition = this.#catalog.definitionOf(name)
    if (definition === undefined) return this.#catalog.sourceOf(name) ?? refuseUndeclared(name)
    if (definition.length === 0)
      refuseMerge(
        `the definition of the view ${name} is hidden`,
        'grant SHOW VIEW, or select from its tables',
      )
    const isSimple = isQuery(definition) && !this.#openViews.has(name) && this.#isSimple(definition)
    if (!isSimple) {
      refuseMerge(
        `the view ${name} has a set operation, a window, or a subquery that limits or combines rows, which each shard would compute from its own rows`,
        'select from its tables, or ask one shard with on(id)',
      )
    }
    this.#checkCalls(definition)
    this.#openViews.add(name)
    const query = this.#query(definition, TOP)
    this.#openViews.delete(name)
    const isCut = definition.some((node) => is(node, CUT))
    const isCombined =
      definition.includes('group') || definition[1] === 'distinct' || this.#aggregatesIn(definition)
    if (!query.isSharded || (!isCut && (!isCombined || query.hasLocalGroups))) return query
    return refuseMerge(
      `the view ${name} limits or combines rows, which each shard does separately`,
      'select from its tables, or group the view by the shard key',
    )
  }

  /** Whether a view limits and combines rows only at its top level, and has no set operation or window. */
  #isSimple(nodes: Nodes, isNested = false): boolean {
    if (isNested && isQuery(nodes) && this.#aggregatesIn(nodes)) return false
    return nodes.every((node, i) => {
      if (typeof node !== 'string') return this.#isSimple(node, true)
      if (NOT_INSPECTED.test(node) || (node === 'distinct' && nodes[i + 1] === 'on')) return false
      return !(isNested && isQuery(nodes) && (CUT.test(node) || /^(group|distinct)$/.test(node)))
    })
  }

  #aggregatesIn(nodes: Nodes): boolean {
    return nodes.some(
      (node, i) =>
        typeof node !== 'string' && (this.#aggregates.has(nameOf(nodes[i - 1])) || this.#aggregatesIn(node)),
    )
  }

  #checkLinked(sources: Sources, links: readonly Link[]): void {
    const sharded = sources.filter(({ isSharded }) => isSharded)
    const linked = reachable(sharded.slice(0, 1), links)
    const apart = sharded.find((source) => !linked.has(source))
    if (apart !== undefined) refuseUnlinked(apart.alias)
  }
}

function aliased(source: Source, nodes: Nodes): Source {
  const [alias, columns] = nodes[0] === 'as' ? nodes.slice(1) : nodes
  if (alias === undefined || is(columns, /^(index|key)$/)) return source
  // A column list renames the columns by position, which hides the shard key.
  const renamed = Array.isArray(columns) && { columns: new Map(), isComplete: false }
  return { ...source, ...renamed, alias: nameOf(alias) }
}

/** If the nodes end with `… [not] in` or `… = any`, returns the terms that are looked up. */
function operandsOfIn(nodes: Nodes): readonly Nodes[] {
  const [before, last] = [nodes.at(-2), nodes.at(-1)]
  if (last !== 'in' && !(before === '=' && is(last, /^(any|some)$/))) return []
  const operand = nodes.slice(0, last === 'in' && before !== 'not' ? -1 : -2)
  return termsOfRow(split(operand, BEFORE_OPERAND).at(-1)!)
}

function refuseUndeclared(table: string): never {
  refuseMerge(
    `${table} is not declared, so it is unknown which shards hold its rows`,
    `call rebalance with all tables after each migration, as in { ${table}: 'its_shard_key' }, or { ${table}: null } for a reference table`,
  )
}

function refuseFunction(name: string, alternative: string): never {
  refuseMerge(
    `the function ${name} may read tables, of which each shard would see only its own rows`,
    `write its query in the search, or ${alternative}`,
  )
}

function refuseUnlinked(alias: string): never {
  refuseMerge(
    `${alias} is not joined by its shard key or a foreign key, so its matching rows may be on another shard`,
    'add an equality of the shard keys to the join or subquery, as in "and o.customer = c.id"',
  )
}

export function refuseCopies(hasExists: boolean): never {
  refuseMerge(
    'its rows do not all come from a sharded table, so every shard would return its own copy of them',
    hasExists
      ? 'replace exists with "select 1 from … where … limit 1" and { limit: 1 }, and test whether there is a row'
      : 'select from a table that rebalance has declared as sharded, aggregate only its columns after an outer join, ask one shard with on(id), or ask every shard with each',
  )
}
