import { findColumn, nameOf, type Source, type Sources } from './source.ts'
import { conjunctsOf, is, type Nodes, split, withoutAlias } from './token-tree.ts'

/** Tokens that cannot name a column: literals, parameters, operators and common keywords. */
const NOT_A_COLUMN = /^(\d+$|[^\w"\u0080-\uffff]|(and|or|not|is|null|in|like|between|true|false)$)/
const COMPARISON = /^([=<>!]|i?like|in|between)$/
const ACCEPTS_NULL = /^(is|isnull|notnull|not|all|case)$/

/**
 * The surplus rows of an outer join that preserves a reference table: each shard pads with nulls the reference rows
 * that have no match there, although another shard may have one.
 */
export class Padding {
  /** The sources that are null in the surplus rows. */
  readonly #padded: Source[]
  /** Whether the other columns of the surplus rows also occur in the rows of a single database. */
  #hasRealGroups = true

  constructor(padded: Sources) {
    this.#padded = [...padded]
  }

  /** Whether a condition is never true for a surplus row. `all` are the sources in scope. */
  isRejectedBy(condition: Nodes, all: Sources): boolean {
    return conjunctsOf(condition).some((term) => {
      if (term.slice(-3).join() === 'is,not,null') return this.#isPadded(term.slice(0, -3), all)
      if (term.some((node) => is(node, ACCEPTS_NULL)) || term.join('').includes('<=>')) return false
      const sides = split(term, COMPARISON).filter((side) => side.length > 0)
      return sides.length === 2 && sides.some((side) => this.#isPadded(side, all))
    })
  }

  /** Records a left join that no surplus row matches. */
  extend(padded: Sources): void {
    this.#padded.push(...padded)
  }

  /** Records a join that surplus rows may match. It has no `condition` if its columns are implicit. */
  join(joined: Sources, condition: Nodes | undefined): void {
    const isPlain = joined.every(({ isSharded, isComplete }) => !isSharded && isComplete)
    this.#hasRealGroups &&= isPlain && condition !== undefined && this.#isUnusedIn(condition)
  }

  /** Whether the query filters out the surplus rows, or only passes them to aggregates that skip them. */
  isIgnoredBy(select: Nodes, where: Nodes, all: Sources): boolean {
    if (this.isRejectedBy(where, all)) return true
    const terms = split(select).map(withoutAlias)
    const isAggregate = ([name]: Nodes) => is(name, /^(count|sum|min|max)$/)
    const isUnaffected = (term: Nodes) =>
      (isAggregate(term) && this.#isSkipped(term, all)) ||
      (!is(term[0], /^(count|sum)$/) && this.#isUnusedIn(term))
    return (
      this.#hasRealGroups && terms.some(isAggregate) && terms.every(isUnaffected) && this.#isUnusedIn(where)
    )
  }

  /** Whether the argument of an aggregate is null for a surplus row, or zero in a sum. */
  #isSkipped([name, argument = '']: Nodes, all: Sources): boolean {
    if (typeof argument === 'string') return false
    const [first, inner = ''] = argument
    if (first === 'coalesce' && argument.length === 2 && typeof inner !== 'string') {
      const [value, ...fallbacks] = split(inner)
      return name === 'sum' && fallbacks.join() === '0' && this.#isSkipped([name, value!], all)
    }
    if (first === 'case') return this.#isCaseSkipped(argument, name === 'sum', all)
    const operands = split(argument, /^[-+*/]$/)
    const isSimple = (operand: Nodes) => findColumn(operand, all) || /^\d+(\.\d+)?$/.test(operand.join(''))
    return operands.every(isSimple) && operands.some((operand) => this.#isPadded(operand, all))
  }

  /** Accepts `case when … then … end`, and in a sum also `else 0` after a result that is never null. */
  #isCaseSkipped(argument: Nodes, isSum: boolean, all: Sources): boolean {
    const endsWithZero = argument.slice(-3).join() === 'else,0,end'
    if (argument[1] !== 'when' || argument.at(-1) !== 'end') return false
    const body = argument.slice(2, endsWithZero ? -3 : -1)
    const [condition = [], result = [], more] = split(body, /^(case|when|then|else|end)$/)
    if (more !== undefined || !this.isRejectedBy(condition, all)) return false
    if (!endsWithZero) return true
    const column = findColumn(result, all)
    const isPresent = column?.isRequired === true && new Padding([column.source]).isRejectedBy(condition, all)
    return isSum && (isPresent || /^\d+$/.test(result.join()))
  }

  #isPadded(term: Nodes, all: Sources): boolean {
    const source = findColumn(term, all)?.source
    if (source === undefined || !this.#padded.includes(source)) return false
    // After `using`, an unqualified name means the column of the preserved side.
    const names = (term as readonly unknown[]).flat(Infinity) as string[]
    return (
      names.includes('.') || all.every((other) => this.#padded.includes(other) || lacks(other, names[0]!))
    )
  }

  #isUnusedIn(nodes: Nodes): boolean {
    return nodes.every((node, i) => {
      if (typeof node !== 'string') return this.#isUnusedIn(node)
      if (this.#padded.some(({ alias }) => alias === nameOf(node))) return false
      if (nodes[i + 1] === '.' || is(nodes[i - 1], /^(\.|collate)$/) || NOT_A_COLUMN.test(node)) return true
      return this.#padded.every((source) => lacks(source, node))
    })
  }
}

const lacks = ({ isComplete, columns }: Source, name: string): boolean =>
  isComplete && !columns.has(nameOf(name))
