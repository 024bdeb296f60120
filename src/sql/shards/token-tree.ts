/** A token, or the contents of a pair of parentheses. */
export type Node = string | Nodes
export type Nodes = readonly Node[]

export const is = (node: Node | undefined, pattern: RegExp): boolean =>
  typeof node === 'string' && pattern.test(node)

export function nest(words: readonly string[]): Nodes {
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

export function split(nodes: Nodes, separator = /^,$/): readonly Nodes[] {
  const parts: Node[][] = [[]]
  for (const node of nodes) {
    if (is(node, separator)) parts.push([])
    else parts.at(-1)!.push(node)
  }
  return parts
}

const QUERY = /^(select|values|table)$/
const CLAUSE = /^(from|where|group|having|order|limit|window)$/

export const isQuery = (nodes: Nodes): boolean => nodes[0] === 'with' || is(nodes[0], QUERY)

/** The clauses of a query, by their first keyword. */
export function clausesIn(nodes: Nodes): Readonly<Partial<Record<string, Nodes>>> {
  let clause: Node[] = []
  const clauses: Record<string, Nodes> = { with: clause }
  for (const [i, node] of nodes.entries()) {
    const isKeyword = (is(node, QUERY) || is(node, CLAUSE)) && !is(nodes[i - 1], /^(\.|as|distinct)$/)
    if (isKeyword) clauses[String(node)] = clause = []
    else if (!is(node, /^(with|recursive)$/)) clause.push(node)
  }
  return clauses
}

export const withoutAlias = (term: Nodes): Nodes => (term.at(-2) === 'as' ? term.slice(0, -2) : term)

/** The terms that must each be true for a condition to be true. */
export const conjunctsOf = (nodes: Nodes): readonly Nodes[] => termsOf(nodes, /^and$/)

/** The terms that a condition combines with `and` and `or` only. */
export const positiveTermsOf = (nodes: Nodes): readonly Nodes[] => termsOf(nodes, /^(and|or)$/)

function termsOf(nodes: Nodes, operator: RegExp): readonly Nodes[] {
  const parts = split(nodes, operator)
  if (isQuery(nodes) || parts.some((part) => part.some((node) => is(node, /^x?or$/)))) return []
  const firstCase = parts.findIndex((part) => part.includes('case'))
  const lastEnd = firstCase < 0 ? -1 : parts.findLastIndex((part) => part.includes('end'))
  return parts
    .filter((_, i) => (i < firstCase || i > lastEnd) && !parts[i - 1]?.includes('between'))
    .flatMap((part) =>
      part.length === 1 && typeof part[0] !== 'string' ? termsOf(part[0]!, operator) : [part],
    )
}
