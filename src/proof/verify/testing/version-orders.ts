import type { HistoryValue } from '../history/event.ts'
import { equalValues } from '../history/value/equal-values.ts'
import type { Transaction } from '../transactions/transaction.ts'
import {
  type Accepts,
  comesBefore,
  type Keys,
  type Order,
  permutations,
  possible,
  reads,
  readsOwnFirst,
  subsets,
  withWrites,
  writesOf,
} from './exhaustive-search.ts'

/**
 * For tests: Adya's levels, by his definitions (1999, "Weak Consistency", chapters 3 and 4). A history has a version
 * order, which orders the committed versions of each key, and its dependency graph must have no cycle of certain kinds.
 * A recorded history does not reveal its version order, so all are tried.
 */

interface Dependency {
  readonly from: Transaction
  /** The index of the step of `from` that causes the dependency: its read for `rw`, otherwise its last write. */
  readonly fromStep: number
  readonly to: Transaction
  /** The index of the dependent step of `to`: its read for `wr`, otherwise its last write. */
  readonly toStep: number
  readonly kind: 'ww' | 'wr' | 'rw'
}

type Level = (dependencies: readonly Dependency[], committed: readonly Transaction[], order: Order) => boolean

/**
 * PL-2+, consistent view: every read is of a committed, final version (G1a, G1b), no cycle consists only of `ww` and
 * `wr` edges (G1c), and no cycle has exactly one `rw` edge (G-single; section 4.1). If an order counts as a dependency,
 * this is the "strong session" variant. PL-FCV, forward consistent view (section 4.3), is equivalent for a history
 * without start times. It adds dependencies on the transactions that committed before a start, which can only add
 * cycles, and it adds none if all transactions started before the first commit.
 */
export const consistentView: Level = (dependencies, committed, order) => {
  const steps = stepsOf(dependencies, committed, order)
  return [...dependencies.map(({ from, to }) => [from.index, to.index] as const), ...steps].every(
    ([from, to]) => !leads(steps, to, from),
  )
}

/**
 * PL-2L, monotonic view: G1 is prohibited, and once a transaction has seen an effect of another, none of its later
 * reads misses an effect of that transaction or of its dependencies. A violation is G-monotonic (section 4.2): the
 * transaction, unfolded into its sequential steps, is in a cycle with exactly one `rw` edge, which is its own.
 */
export const monotonicView: Level = (dependencies, committed, order) => {
  const steps = stepsOf(dependencies, committed, order)
  return (
    steps.every(([from, to]) => !leads(steps, to, from)) &&
    committed.every((unfolded) => {
      const node = (transaction: Transaction, step: number): string =>
        transaction === unfolded ? `step ${step}` : String(transaction.index)
      const unfoldedSteps = [
        ...dependencies
          .filter(({ kind }) => kind !== 'rw')
          .map(({ from, fromStep, to, toStep }) => [node(from, fromStep), node(to, toStep)] as const),
        ...unfolded.operations.map((_, step) => [`step ${step}`, `step ${step + 1}`] as const),
      ]
      return dependencies.every(
        ({ kind, from, fromStep, to }) =>
          kind !== 'rw' || from !== unfolded || !leads(unfoldedSteps, String(to.index), node(from, fromStep)),
      )
    })
  )
}

/**
 * Whether the committed versions of each key can be ordered so that the isolation level allows the resulting
 * dependencies.
 */
export function hasVersionOrder(
  transactions: readonly Transaction[],
  level: Level,
  order: Order = 'none',
  accepts: Accepts = () => true,
): boolean {
  const all = possible(transactions)
  return subsets(all.filter(({ outcome }) => outcome === 'unknown')).some((aborted) => {
    const committed = all.filter((each) => !aborted.includes(each))
    const keys = [...new Set(committed.flatMap(({ operations }) => operations.map(({ key }) => String(key))))]
    const search = (at: number, dependencies: readonly Dependency[], written: Keys): boolean => {
      if (at === keys.length) return accepts(written) && level(dependencies, committed, order)
      const key = keys[at]!
      return permutations(committed.filter((each) => writesOf(each).has(key))).some((writers) => {
        const ofKey = dependenciesAt(key, writers, committed)
        if (ofKey === undefined) return false
        const values = writers.flatMap((each) => writesOf(each).get(key)!)
        return search(at + 1, [...dependencies, ...ofKey], new Map([...written, [key, values]]))
      })
    }
    return search(0, [], new Map())
  })
}

/**
 * Returns the dependencies that one key causes under a given order of its versions. Returns undefined if a read saw a
 * version that no transaction committed.
 */
function dependenciesAt(
  key: string,
  writers: readonly Transaction[],
  committed: readonly Transaction[],
): readonly Dependency[] | undefined {
  const versions: (readonly HistoryValue[])[] = [[]]
  for (const writer of writers) versions.push([...versions.at(-1)!, ...writesOf(writer).get(key)!])
  const lastWrite = ({ operations }: Transaction): number =>
    operations.findLastIndex((each) => String(each.key) === key && each.kind !== 'read')
  const dependencies: Dependency[] = []
  const add = (
    from: Transaction,
    fromStep: number,
    to: Transaction,
    toStep: number,
    kind: Dependency['kind'],
  ) => {
    if (from !== to) dependencies.push({ from, fromStep, to, toStep, kind })
  }
  writers.forEach((writer, at) => {
    const next = writers[at + 1]
    if (next !== undefined) add(writer, lastWrite(writer), next, lastWrite(next), 'ww')
  })
  for (const reader of committed) {
    if (reader.outcome !== 'ok') continue
    const own: HistoryValue[] = []
    for (const [step, operation] of reader.operations.entries()) {
      if (String(operation.key) !== key) continue
      if (operation.kind !== 'read') {
        own.push(operation.value)
        continue
      }
      // Find the versions that this read could have seen. The value read must be the version followed by the reader's
      // own writes. The version that the reader itself commits is excluded.
      const place = writers.indexOf(reader)
      const found = versions.flatMap((version, at) =>
        reads(operation, [...version, ...own]) &&
        (place < 0 || at !== place + 1) &&
        (at === place || !readsOwnFirst(reader, key))
          ? [at]
          : [],
      )
      if (found.length === 0) return undefined
      // Several versions match when the transaction read back its own write to a register. That implies no dependency.
      if (found.length > 1) continue
      const version = found[0]!
      if (version > 0) add(writers[version - 1]!, lastWrite(writers[version - 1]!), reader, step, 'wr')
      if (version < writers.length) add(reader, step, writers[version]!, lastWrite(writers[version]!), 'rw')
    }
  }
  return dependencies
}

/** The pairs of transactions in which the first must precede the second, ignoring anti-dependencies. */
const stepsOf = (
  dependencies: readonly Dependency[],
  committed: readonly Transaction[],
  order: Order,
): (readonly [number, number])[] => [
  ...dependencies.filter(({ kind }) => kind !== 'rw').map(({ from, to }) => [from.index, to.index] as const),
  ...committed.flatMap((first) =>
    committed
      .filter((second) => comesBefore(first, second, order))
      .map((second) => [first.index, second.index] as const),
  ),
]

/** Whether there is a path from one node to another. Every node reaches itself. */
function leads<Node>(steps: readonly (readonly [Node, Node])[], from: Node, to: Node): boolean {
  const reached = new Set([from])
  for (const node of reached) for (const [before, after] of steps) if (before === node) reached.add(after)
  return reached.has(to)
}

/**
 * PL-1, read uncommitted: there is no write cycle (G0, section 3.1), so one order of the transactions agrees with the
 * write order of every key. A read of a register only has to return a value that was written. A read of a list returns
 * all writes up to some moment, in that order, possibly including writes that were rolled back.
 */
export function hasWriteOrder(
  transactions: readonly Transaction[],
  order: Order,
  accepts?: Accepts,
): boolean {
  // Constraints on the version order (`accepts`) also apply to versions that were read and then rolled back, so aborted
  // transactions are included when there are such constraints.
  const all = accepts === undefined ? possible(transactions) : transactions
  return subsets(all.filter(({ outcome }) => outcome === 'unknown')).some((aborted) =>
    permutations(all.filter((each) => !aborted.includes(each))).some((committed) => {
      if (committed.some((each, at) => committed.slice(at).some((later) => comesBefore(later, each, order))))
        return false
      let written: Keys = new Map()
      for (const each of committed) written = withWrites(written, writesOf(each))
      if (accepts !== undefined && !accepts(written)) return false
      return committed.every(
        ({ operations, outcome }) =>
          outcome !== 'ok' ||
          operations.every(({ kind, key, value }, step) => {
            if (kind !== 'read') return true
            const tried = transactions.flatMap((each) => writesOf(each).get(String(key)) ?? [])
            const steps = operations.slice(0, step).filter((each) => equalValues(each.key, key))
            // A read may show the list that the transaction read earlier followed directly by its own appends, even if
            // other transactions appended in between.
            const own = steps[0]?.kind === 'read' ? steps.filter((each) => each.kind !== 'read') : []
            const showsOwn =
              Array.isArray(value) &&
              own.every((each, at) => equalValues(each.value!, value.at(at - own.length)!))
            return [value!, ...(showsOwn ? [value.slice(0, value.length - own.length)] : [])].some((found) =>
              showsWritten(found, written.get(String(key)) ?? [], tried),
            )
          }),
      )
    }),
  )
}

function showsWritten(
  found: HistoryValue,
  written: readonly HistoryValue[],
  tried: readonly HistoryValue[],
): boolean {
  const isAmong = (value: HistoryValue, values: readonly HistoryValue[]): boolean =>
    values.some((each) => equalValues(each, value))
  if (!Array.isArray(found)) return found === null || isAmong(found, tried)
  const list = found as readonly HistoryValue[]
  const undone = list.filter((each) => !isAmong(each, written))
  const left = list.filter((each) => isAmong(each, written))
  return (
    undone.every((each, at) => isAmong(each, tried) && !isAmong(each, undone.slice(0, at))) &&
    equalValues(left, written.slice(0, left.length))
  )
}
