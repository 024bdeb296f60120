import type { ShardTables } from './shard-options.ts'

type Words = readonly string[]
/** A token, or the contents of a pair of parentheses. */
type Node = string | readonly Node[]

/**
 * Matches built-in table functions, such as `generate_series`, that read no table and so return the same rows on every
 * shard.
 */
const GENERATOR = /^(generate_(series|subscripts)|unnest|jsonb?_\w+|regexp_\w+|string_to_table|xmltable)$/
const AFTER_FROM = /^(where|group|order|limit|window)$/

export interface RowSourceRules {
  /**
   * The `tables` argument of the last `rebalance`, which says which tables are sharded. An unlisted table counts as
   * sharded.
   */
  readonly tables: ShardTables | undefined
  readonly fold: (name: string) => string
  /**
   * Whether the query's result is unaffected by the null-padded rows of an outer join. Each shard produces such rows
   * separately, so they may be duplicated.
   */
  readonly ignoresUnmatched: boolean
}

/** Whether every row of the statement comes from a row of a sharded table, so that exactly one shard produces it. */
export function hasShardedSource(words: Words, { tables, fold, ignoresUnmatched }: RowSourceRules): boolean {
  const plain = (name: string) => fold(name.replaceAll('"', ''))
  const keys = new Map(Object.entries(tables ?? {}).map(([name, key]) => [plain(name), key]))

  function ofQuery(nodes: readonly Node[], outer: ReadonlyMap<string, boolean>): boolean {
    const named = new Map(outer)
    const start = nodes.findIndex((node) => is(node, /^(select|values|table)$/))
    if (nodes[0] === 'with') {
      for (const part of split(nodes.slice(nodes[1] === 'recursive' ? 2 : 1, start))) {
        const body = part.findLast((node) => typeof node !== 'string')
        if (body !== undefined) named.set(plain(String(part[0])), ofQuery(body, named))
      }
    }
    if (nodes[start] === 'table') return ofItem(nodes.slice(start + 1), named)
    const isKeyword = (i: number) => nodes[i - 1] !== '.' && nodes[i - 1] !== 'as'
    const from = nodes.findIndex((node, i) => node === 'from' && isKeyword(i) && nodes[i - 1] !== 'distinct')
    if (from < 0) return false
    const end = nodes.findIndex((node, i) => i > from && is(node, AFTER_FROM) && isKeyword(i))
    return ofList(nodes.slice(from + 1, end < 0 ? undefined : end), named)
  }

  function ofList(nodes: readonly Node[], named: ReadonlyMap<string, boolean>): boolean {
    return split(nodes).some((joined) => {
      let isSharded = ofItem(joined, named)
      for (const [i, node] of joined.entries()) {
        if (!is(node, /^(straight_)?join$/)) continue
        const kind = ignoresUnmatched ? 'inner' : joined[joined[i - 1] === 'outer' ? i - 2 : i - 1]
        const right = ofItem(joined.slice(i + 1), named)
        if (kind === 'right') isSharded = right
        else if (kind === 'full') isSharded &&= right
        else if (kind !== 'left') isSharded ||= right
      }
      return isSharded
    })
  }

  function ofItem(nodes: readonly Node[], named: ReadonlyMap<string, boolean>): boolean {
    const [first = '', ...rest] = nodes
    if (typeof first !== 'string')
      return is(first[0], /^(select|with|values|table)$/) ? ofQuery(first, named) : ofList(first, named)
    if (first === 'lateral' || first === 'only') return ofItem(rest, named)
    const isQualified = rest[0] === '.'
    const name = plain(isQualified ? String(rest[1]) : first)
    // A function in `from` counts as sharded, because it may read a sharded table, unless it is a built-in generator.
    if (Array.isArray(rest[isQualified ? 2 : 0])) return !GENERATOR.test(name)
    const qualified = `${plain(first)}.${name}`
    if (isQualified) return keys.get(keys.has(qualified) ? qualified : name) !== null
    return named.get(name) ?? (first !== 'dual' && keys.get(name) !== null)
  }

  return ofQuery(nest(words), new Map())
}

const is = (node: Node | undefined, pattern: RegExp): boolean =>
  typeof node === 'string' && pattern.test(node)

function nest(words: Words): readonly Node[] {
  const open: Node[][] = [[]]
  for (const word of words) {
    if (word === '(' || word === '[') {
      const inner: Node[] = []
      open.at(-1)!.push(inner)
      open.push(inner)
    } else if ((word === ')' || word === ']') && open.length > 1) open.pop()
    else open.at(-1)!.push(word)
  }
  return open[0]!
}

function split(nodes: readonly Node[]): readonly (readonly Node[])[] {
  const parts: Node[][] = [[]]
  for (const node of nodes) {
    if (node === ',') parts.push([])
    else parts.at(-1)!.push(node)
  }
  return parts
}
