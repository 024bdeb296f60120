import { refuseMerge } from './refuse-merge.ts'
import type { MergeOptions } from './shard-options.ts'
import type { ShardResult } from './shard-result.ts'

export type Words = readonly string[]
type IsAggregate = (name: string) => boolean

/** One column of a sort order. */
export interface SortKey {
  readonly column: string
  readonly isDescending: boolean
}

/** How a dialect tokenizes and checks a statement. */
export interface Grammar {
  /**
   * Tokenizes SQL into a form common to all dialects. Words are lower-case, quoted identifiers use double quotes,
   * string literals start with a single quote, and parameters look like `$1`. Punctuation is yielded too.
   */
  readonly wordsOf: (text: string) => Iterable<string>
  /** Normalizes a column name to the form that `wordsOf` yields. */
  readonly fold: (name: string) => string
  /** Rejects dialect-specific constructs that cannot be merged, and amends the plan. */
  readonly refine?: (plan: MergePlan, select: Select) => MergePlan
}

/** A parsed select statement that has passed the merge checks common to all dialects. */
export interface Select {
  readonly words: Words
  readonly clauses: ReadonlyMap<string, readonly Words[]>
  /** The select-list terms, without their aliases. */
  readonly selected: readonly Words[]
  readonly names: Words
  readonly combine: MergeOptions['combine']
  readonly columnOf: (term: Words) => string | undefined
}

const CLAUSES = new Set(['select', 'from', 'where', 'group', 'order', 'limit'])
const NEVER = new Set(['offset', 'over', 'having', 'intersect', 'except', 'union', 'fetch'])
const NOT_NESTED = new Set(['distinct', 'group', 'limit'])
const SELECT_IT = 'select it as well, and write "as" before its alias if it has one'
const COMBINED_BY = new Map([
  ['count', 'sum'],
  ['sum', 'sum'],
  ['min', 'min'],
  ['max', 'max'],
])

function sortKeysOf(orderBy: string | undefined): readonly SortKey[] {
  if (orderBy === undefined) return []
  return String(orderBy)
    .split(',')
    .map((part) => {
      const [, column, direction] =
        /^\s*(\w+)(?:\s+(asc|desc))?\s*$/i.exec(part) ??
        refuseMerge(
          `orderBy is ${JSON.stringify(orderBy)}`,
          "name columns of the result, as in 'created_at desc, id'",
        )
      return { column: column!, isDescending: direction?.toLowerCase() === 'desc' }
    })
}

/** The names in `group by` that appear to be aliases from the select list rather than table columns. */
export interface GroupAliases {
  readonly aliases: Words
  /** The tokens of the `with` and `from` clauses. */
  readonly sources: Words
}

/**
 * How to merge the results that the shards return for a statement. It does not depend on the parameters or the rows.
 */
export interface MergePlan {
  readonly keys: readonly SortKey[]
  /** The columns that the statement compares bytewise. */
  readonly binary: ReadonlySet<string>
  /** The expression in the statement's `limit` clause. */
  readonly cut: Words | undefined
  readonly grouped: GroupAliases | undefined
  /**
   * Whether the statement contains a division. If so, each shard may have rounded its decimal results, so they cannot
   * be merged exactly.
   */
  readonly divides?: boolean
  /** The names from which a grouped value may get its collation. */
  readonly collatable?: Words
}

const PLANS_MAX = 1_000
/**
 * Caches merge plans by SQL text, because applications send few distinct statements. The outer key is the server's set
 * of aggregate functions, so the plans are dropped when that set is reloaded.
 */
const plansByAggregates = new WeakMap<ReadonlySet<string>, Map<string, KnownPlan>>()

/** The latest plan for a SQL string, with the other inputs it was built from. */
interface KnownPlan {
  readonly plan: MergePlan
  readonly names: Words
  readonly orderBy: string | undefined
  readonly combining: string | undefined
}

/**
 * Rejects a statement whose per-shard results may not merge into the correct overall result. Returns a plan for each
 * shard's result.
 */
export function checkMergeable(
  results: readonly ShardResult[],
  options: MergeOptions,
  aggregates: ReadonlySet<string>,
  grammar: Grammar,
): readonly MergePlan[] {
  const check = (result: ShardResult) => checkResult(result, options, aggregates, grammar)
  const first = results[0]!
  const plan = check(first)
  return results.map((result) => {
    const isSame = result.text === first.text && result.values.every((value, i) => value === first.values[i])
    return isSame ? plan : check(result)
  })
}

function checkResult(
  { text, values, fields }: ShardResult,
  { orderBy, limit, combine }: MergeOptions,
  aggregates: ReadonlySet<string>,
  grammar: Grammar,
): MergePlan {
  const combining = combine && JSON.stringify(combine)
  const plans = plansByAggregates.get(aggregates) ?? new Map<string, KnownPlan>()
  let known = plans.get(text)
  if (
    known?.names.length !== fields.length ||
    known.orderBy !== orderBy ||
    known.combining !== combining ||
    known.names.some((name, i) => name !== fields[i]!.name)
  ) {
    const names = fields.map(({ name }) => name)
    const plan = planOf(text, names, sortKeysOf(orderBy), combine, (name) => aggregates.has(name), grammar)
    if (plans.size >= PLANS_MAX) plans.clear()
    plansByAggregates.set(aggregates, plans.set(text, (known = { plan, names, orderBy, combining })))
  }
  const { plan } = known
  if (plan.cut !== undefined) checkLimit(plan.cut, values, limit, combine !== undefined)
  return plan
}

function planOf(
  text: string,
  names: Words,
  keys: readonly SortKey[],
  combine: MergeOptions['combine'],
  isAggregate: IsAggregate,
  { wordsOf, fold, refine }: Grammar,
): MergePlan {
  // Reject duplicate names among the compared columns, because a row object keeps only the last column of each name.
  const compared = combine === undefined ? keys.map(({ column }) => column) : names
  const folded = names.map(fold)
  const doubled = compared.map(fold).find((name) => folded.indexOf(name) !== folded.lastIndexOf(name))
  if (doubled !== undefined)
    refuseMerge(`the result has two columns called ${doubled}`, 'rename one with "as"')
  const words = [...wordsOf(text)]
  const clauses = clausesOf(words, isAggregate)
  const [first = [], ...others] = clauses.get('select') ?? []
  const isDistinct = first[0] === 'distinct'
  if (isDistinct && first[1] === 'on') refuseLocal('distinct on', 'apply it to the merged rows')
  const listed = [first.slice(isDistinct ? 1 : 0), ...others]
  // An aggregate's alias needs no `as`. The name of its result column tells the alias from a keyword.
  const selected = listed.map((term, i) =>
    aggregateIn(term, isAggregate) !== undefined &&
    unquoted(term.at(-1)!) === folded[i] &&
    term.at(-2) !== 'as'
      ? term.slice(0, -1)
      : withoutAlias(term),
  )
  /** The result column that a `group by` or `order by` term refers to. */
  const columnOf = (term: Words): string | undefined => {
    if (term.length === 1 && /^\d+$/.test(term[0]!)) return names[Number(term[0]) - 1]
    const name = names[folded.indexOf(unquoted(term.at(-1) ?? ''))]
    if (term.length === 1 && name !== undefined) return name
    // If the select list has a `*`, its terms cannot be matched to result columns by position, so match by name.
    if (selected.some((each) => each.at(-1) === '*'))
      return term.length === 3 &&
        listed.some((each) => isSame(each, term) || isSame(each, [...term.slice(0, 2), '*'])) &&
        term[1] === '.'
        ? name
        : undefined
    return names[selected.findIndex((each) => isSame(each, term))]
  }

  const hasAggregates = checkAggregates(selected, names, combine, isAggregate)
  const groups = clauses.get('group')
  if (combine === undefined && (groups !== undefined || isDistinct)) {
    refuseLocal(isDistinct ? 'distinct' : 'group', 'pass combine, which merges equal rows')
  }
  if (combine !== undefined && groups === undefined && !isDistinct && !hasAggregates)
    refuseMerge('combine would merge equal rows, but the statement keeps them', 'select distinct')
  if (isDistinct && hasAggregates) refuseLocal('distinct', 'remove it')
  const hidden = groups?.find((term) => columnOf(term) === undefined)
  if (hidden !== undefined)
    refuseMerge(`it groups by ${hidden.join(' ')}, which is not in the result`, SELECT_IT)

  const limitTerm = clauses.get('limit')?.[0]
  const order = (clauses.get('order') ?? []).map((term) => sortTermOf(term, columnOf))
  if (order.length > 0 || (limitTerm !== undefined && keys.length > 0)) checkOrder(order, keys)
  const plan = {
    keys,
    cut: limitTerm,
    grouped: aliasesIn(clauses, listed),
    binary: new Set(order.flatMap(({ column, isBinary }) => (isBinary ? [column] : []))),
  }
  return refine?.(plan, { words, clauses, selected, names, combine, columnOf }) ?? plan
}

function aliasesIn(
  clauses: ReadonlyMap<string, readonly Words[]>,
  listed: readonly Words[],
): GroupAliases | undefined {
  const hasStar = listed.some((each) => each.at(-1) === '*')
  const aliases = (clauses.get('group') ?? [])
    .filter((term) => term.length === 1 && !/^\d+$/.test(term[0]!))
    .filter((term) => !listed.some((each) => isSame(withoutAlias(each), term)))
    .map(([word]) => unquoted(word!))
    // If the select list has a `*`, a name that it does not mention is a table column from that `*`, not an alias.
    .filter((name) => !hasStar || listed.flat().map(unquoted).includes(name))
  if (aliases.length === 0) return undefined
  return {
    aliases,
    sources: ['with', 'from'].flatMap((clause) => [
      clause,
      ...(clauses.get(clause) ?? []).flat().map(unquoted),
    ]),
  }
}

/** Splits each top-level clause into its comma-separated terms. */
function clausesOf(words: Words, isAggregate: IsAggregate): ReadonlyMap<string, readonly Words[]> {
  if (words[0] === '(') refuseMerge('the statement is enclosed in parentheses', 'remove them')
  let terms: string[][] = [[]]
  const clauses = new Map([['with', terms]])
  let depth = 0
  for (const [i, word] of words.entries()) {
    const [before, next] = [words[i - 1], words[i + 1]]
    // A word is not a clause keyword if it follows a dot, or is part of the operator `is distinct from`.
    const isKeyword =
      before !== '.' &&
      !(word === 'distinct' && next === 'from') &&
      !(before === 'distinct' && word === 'from')
    if (isKeyword && (NEVER.has(word) || (depth > 0 && NOT_NESTED.has(word)))) {
      refuseLocal(
        word,
        word === 'offset' ? 'paginate with a condition on the last row' : 'apply it to the merged rows',
      )
    }
    if (depth > 0 && next === '(' && isAggregate(unquoted(word))) refuseInside(word)
    if (word === '(' || word === '[') depth++
    if (word === ')' || word === ']') depth--
    if (depth === 0 && isKeyword && CLAUSES.has(word)) clauses.set(word, (terms = [[]]))
    else if (depth === 0 && word === ',') terms.push([])
    else if (word !== 'by') terms.at(-1)!.push(word)
  }
  return clauses
}

/**
 * Checks that each aggregate is selected by itself, not inside an expression, and that `combine` names the right way to
 * merge it. Returns whether there are any aggregates.
 */
function checkAggregates(
  selected: readonly Words[],
  names: Words,
  combine: MergeOptions['combine'],
  isAggregate: IsAggregate,
): boolean {
  const combined = new Set<string>()
  for (const [i, term] of selected.entries()) {
    const name = aggregateIn(term, isAggregate)
    if (name === undefined) continue
    if (name === 'avg')
      refuseMerge(
        'avg() over several shards is not the average of their averages',
        'select sum and count instead',
      )
    const how =
      COMBINED_BY.get(name) ??
      refuseMerge(`the results of ${name}() can't be combined`, 'select the rows instead')
    // Allow only a bare aggregate, or a count cast to an integer type. Casting a sum could round each shard's partial
    // result.
    if (!/^(\w+( filter)?|count( filter)? : : (int[48]?|integer|bigint))$/.test(outsideBrackets(term)))
      refuseInside(name)
    if (selected.length !== names.length)
      refuseMerge(`${name}() is selected together with *`, 'name the columns')
    const column = names[i]!
    if (combine?.[column] !== how) {
      refuseMerge(
        `${name}() aggregates each shard separately`,
        `specify how to merge the results: combine: { ${column}: '${how}' }`,
      )
    }
    combined.add(column)
  }
  const plain = Object.keys(combine ?? {}).find((column) => !combined.has(column))
  if (plain !== undefined)
    refuseMerge(`the result has no count, sum, min or max called ${plain}`, 'remove it from combine')
  return combined.size > 0
}

const aggregateIn = (term: Words, isAggregate: IsAggregate): string | undefined =>
  term.find((word, at) => term[at + 1] === '(' && isAggregate(unquoted(word)))

function checkLimit(
  term: Words,
  values: readonly unknown[],
  limit: number | undefined,
  isCombined: boolean,
): void {
  if (isCombined) refuseMerge('a limit on each shard would truncate groups', 'pass the limit only to search')
  const written = term.length === 1 ? term[0]! : term.join(' ')
  const given = written[0] === '$' && /^\$\d+$/.test(written) ? values[Number(written.slice(1)) - 1] : written
  if (limit === undefined || !(Number(given) >= limit)) {
    refuseMerge(
      `the statement has limit ${given}, and search has ${limit ?? 'none'}`,
      'use the same limit in both',
    )
  }
}

function sortTermOf(term: Words, columnOf: (term: Words) => string | undefined) {
  if (term.at(-2) === 'nulls')
    refuseMerge(`the order has "nulls ${term.at(-1)}"`, 'remove it, or filter out the rows with null')
  const isDescending = term.at(-1) === 'desc'
  const collated = isDescending || term.at(-1) === 'asc' ? term.slice(0, -1) : term
  const isBinary = collated.at(-2) === 'collate' && collated.at(-1) === '"C"'
  const column =
    columnOf(isBinary ? collated.slice(0, -2) : collated) ??
    refuseMerge(`it orders by ${collated.join(' ')}, which is not in the result`, SELECT_IT)
  return { column, isDescending, isBinary }
}

function checkOrder(order: readonly SortKey[], keys: readonly SortKey[]): void {
  const [found, asked] = [order, keys].map((each) =>
    each.map(({ column, isDescending }) => (isDescending ? `${column} desc` : column)).join(', '),
  )
  if (found === asked) return
  refuseMerge(
    `the statement orders by ${found || 'nothing'}, and search by ${asked || 'nothing'}`,
    'give "order by" and orderBy the same columns',
  )
}

function outsideBrackets(term: Words): string {
  let depth = 0
  return term
    .filter((word) => {
      if (word === '(') depth++
      return (word === ')' ? depth-- : depth) === 0
    })
    .join(' ')
}

/** Compares two terms, one of which may have a table qualifier. */
function isSame(one: Words, other: Words): boolean {
  const [short, long] = one.length <= other.length ? [one, other] : [other, one]
  const rest = short.length === 1 && long.length === 3 && long[1] === '.' ? long.slice(2) : long
  return short.map(unquoted).join(' ') === rest.map(unquoted).join(' ')
}

const withoutAlias = (term: Words): Words => (term.at(-2) === 'as' ? term.slice(0, -2) : term)

export const unquoted = (word: string): string => (word.startsWith('"') ? word.slice(1, -1) : word)

const refuseLocal = (word: string, advice: string): never =>
  refuseMerge(`"${word}" applies to each shard separately`, advice)

const refuseInside = (name: string): never =>
  refuseMerge(
    `${name}() is inside an expression or subquery, where it sees only one shard`,
    `select "${name}(…) as name" alone, and compute with the merged rows`,
  )
