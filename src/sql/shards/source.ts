import { conjunctsOf, is, isQuery, type Node, type Nodes, split } from './token-tree.ts'

export interface Column {
  /**
   * What makes the column's value determine the shard of its row: it is the shard key, or a unique key of a sharded
   * table, or refers to one. Rows with equal values in two columns that share an anchor are on one shard.
   */
  readonly anchors: readonly string[]
  /** Whether the column is known never to be null. */
  readonly isRequired: boolean
}

/** A table, function or subquery in a `from` clause. */
export interface Source {
  readonly alias: string
  /** Whether each of its rows is produced by exactly one shard. */
  readonly isSharded: boolean
  readonly columns: ReadonlyMap<string, Column>
  /** Whether `columns` lists every column. */
  readonly isComplete: boolean
}
export type Sources = readonly Source[]

/** Two sources whose joined rows are on one shard. */
export type Link = readonly [Source, Source]

export interface FoundColumn extends Column {
  readonly source: Source
}

export const UNKNOWN_COLUMN: Column = { anchors: [], isRequired: false }
const CONSTANT = /^(\d+$|\$\d|')/

export const nameOf = (node: Node | undefined): string =>
  typeof node === 'string' ? node.replaceAll('"', '') : ''

/** Removes parentheses, and casts to text, by which rows are placed. */
function unwrapped(term: Nodes): Nodes {
  const [first] = term
  if (term.length === 1 && typeof first !== 'string' && !isQuery(first!)) return unwrapped(first!)
  const isCast = term.at(-2) === ':' && term.at(-3) === ':' && is(term.at(-1), /^(text|varchar)$/)
  return isCast ? unwrapped(term.slice(0, -3)) : term
}

/** Resolves a term that is a column. `outer` are the sources of the enclosing queries, innermost first. */
export function findColumn(written: Nodes, sources: Sources, outer: Sources = []): FoundColumn | undefined {
  const term = unwrapped(written)
  if (!term.every((node, i) => (i % 2 === 0 ? typeof node === 'string' : node === '.'))) return undefined
  const name = nameOf(term.at(-1))
  const all = [...sources, ...outer]
  // An unqualified name reaches an outer query only if no source before it may have that column.
  const source =
    term.length === 1
      ? (sources.find(({ columns }) => columns.has(name)) ??
        all.find(({ columns, isComplete }) => columns.has(name) || !isComplete))
      : all.find(({ alias }) => alias === nameOf(term.at(-3)))
  if (source === undefined || (term.length === 1 && !source.columns.has(name))) return undefined
  return { ...(source.columns.get(name) ?? UNKNOWN_COLUMN), source }
}

/** The terms of a row such as `(a, b)`, or the term itself. */
export function termsOfRow(term: Nodes): readonly Nodes[] {
  return split(unwrapped(term))
}

export const shareAnchor = (one: Column | undefined, other: Column | undefined): boolean =>
  one?.anchors.some((anchor) => other?.anchors.includes(anchor)) ?? false

export const linkOf = (one: FoundColumn | undefined, other: FoundColumn | undefined): Link[] =>
  shareAnchor(one, other) ? [[one!.source, other!.source]] : []

/** The links that hold wherever a condition is true. */
export function linksIn(condition: Nodes, sources: Sources, outer: Sources = []): readonly Link[] {
  const columnOf = (term: Nodes) => findColumn(term, sources, outer)
  const equalities = conjunctsOf(condition).flatMap((term) => {
    const [left = [], right, more] = split(term, /^=$/)
    if (right === undefined || more !== undefined) return []
    const others = termsOfRow(right)
    return termsOfRow(left).map((one, i) => [one, others[i] ?? []] as const)
  })
  const pinned = equalities.filter(([, value]) => value.length === 1 && is(value[0], CONSTANT))
  return [
    ...equalities.flatMap(([one, other]) => linkOf(columnOf(one), columnOf(other))),
    ...pinned.flatMap(([one, [value]]) =>
      pinned.flatMap(([other, [same]]) => (same === value ? linkOf(columnOf(one), columnOf(other)) : [])),
    ),
  ]
}

export function reachable(from: Sources, links: readonly Link[]): ReadonlySet<Source> {
  const found = new Set(from)
  for (const source of found)
    for (const link of links) if (link.includes(source)) found.add(link[0]).add(link[1])
  return found
}
