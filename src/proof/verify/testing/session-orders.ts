import type { HistoryValue } from '../history/event.ts'
import type { Transaction } from '../history/transaction.ts'
import { equalValues } from '../history/value/equal-values.ts'
import { type Accepts, comesBefore, subsets, without } from './exhaustive-search.ts'

/**
 * Checks the session guarantees (Terry and others 1994, "Session Guarantees for Weakly Consistent Replicated Data",
 * section 3) by trying every order of each key's writes. The guarantees concern individual reads and writes, and a
 * session is the sequence of one client's steps. Aborted transactions are included, because their writes may have been
 * visible. Clients need not see other clients' writes in the same order.
 */

export type SessionGuarantee =
  'read-your-writes' | 'monotonic-reads' | 'monotonic-writes' | 'writes-follow-reads'

/** One step of a transaction. */
interface StepRef {
  readonly transaction: Transaction
  readonly step: number
}

interface Write extends StepRef {
  readonly value: HistoryValue
}

interface Read extends StepRef {
  readonly value: HistoryValue
  /** The values that the reading transaction itself has written to the key since its first read of that key. */
  readonly own: readonly HistoryValue[]
}

/**
 * Whether, for each client and key, some order of all writes explains the client's reads and satisfies the guarantee.
 * A read is explained if it returns a prefix of that order, or what its transaction read earlier followed by the
 * transaction's own writes.
 *
 * - `read-your-writes`: a read includes the client's earlier writes to the key.
 * - `monotonic-reads`: a read includes everything that the client read from the key earlier.
 * - `monotonic-writes`: each client's writes appear in the order in which it made them.
 * - `writes-follow-reads`: in some order of all writes, each client's write to any key follows the writes that it had read.
 */
export function hasSessionOrder(
  transactions: readonly Transaction[],
  guarantee: SessionGuarantee,
  accepts: Accepts = () => true,
): boolean {
  const uncertain = transactions.filter(({ outcome }) => outcome !== 'ok')
  return subsets(uncertain).some((undone) => {
    const done = transactions.filter((each) => !undone.includes(each))
    const keys = [...new Set(done.flatMap(({ operations }) => operations.map(({ key }) => String(key))))]
    const clients = [...new Set(done.map(({ process }) => process))]
    const follow =
      guarantee === 'writes-follow-reads'
        ? keys.flatMap((key) => writesThatFollow(readsAt(key, done), done))
        : []
    return clients.every((client) => {
      const own = done.filter(({ process }) => process === client)
      const search = (at: number, before: readonly (readonly [StepRef, StepRef])[]): boolean =>
        at === keys.length
          ? !isCyclic(before)
          : ordersOf(keys[at]!, done, readsAt(keys[at]!, own), guarantee, accepts).some((order) => {
              const next = order.slice(1).map((write, place) => [order[place]!, write] as const)
              return search(at + 1, guarantee === 'writes-follow-reads' ? [...before, ...next] : [])
            })
      return search(0, follow)
    })
  })
}

/** Returns the orders of one key's writes that explain the client's reads and satisfy the session guarantee. */
function ordersOf(
  key: string,
  done: readonly Transaction[],
  reads: readonly Read[],
  guarantee: SessionGuarantee,
  accepts: Accepts,
): (readonly Write[])[] {
  const writes = done.flatMap((transaction) =>
    transaction.operations.flatMap((operation, step): Write[] =>
      operation.kind !== 'read' && String(operation.key) === key
        ? [{ transaction, step, value: operation.value }]
        : [],
    ),
  )
  const found: (readonly Write[])[] = []
  const search = (order: readonly Write[], left: readonly Write[]): void => {
    if (left.length === 0) {
      const values = order.map(({ value }) => value)
      const fits = reads.every((read) => seenBy(read, values) !== undefined)
      if (fits && keeps(guarantee, reads, order) && accepts(new Map([[key, values]]))) found.push(order)
      return
    }
    for (const next of left) {
      // Prune the search. If a read returned a list that is longer than `order`, that list dictates which write comes
      // next.
      const tells = ({ value, own }: Read): boolean =>
        Array.isArray(value) && own.length === 0 && value.length > order.length
      const isRead = reads.every(
        (read) => !tells(read) || equalValues((read.value as HistoryValue[])[order.length]!, next.value),
      )
      if (isRead) search([...order, next], without(left, next))
    }
  }
  search([], writes)
  return found
}

function readsAt(key: string, done: readonly Transaction[]): Read[] {
  return done.flatMap((transaction) =>
    transaction.operations.flatMap((operation, step): Read[] => {
      if (operation.kind !== 'read' || transaction.outcome !== 'ok' || String(operation.key) !== key)
        return []
      const steps = transaction.operations.slice(0, step).filter((each) => String(each.key) === key)
      const first = steps.findIndex(({ kind }) => kind === 'read')
      const own =
        first < 0 ? [] : steps.slice(first).flatMap(({ kind, value }) => (kind === 'read' ? [] : [value!]))
      return [{ transaction, step, value: operation.value!, own }]
    }),
  )
}

/** The key's state at the time of the read, or undefined if no state explains the read. */
function seenBy({ value, own }: Read, values: readonly HistoryValue[]): readonly HistoryValue[] | undefined {
  if (!Array.isArray(value)) {
    const place = values.findIndex((each) => equalValues(each, value))
    return place < 0 && value !== null ? undefined : values.slice(0, place + 1)
  }
  const list = value as readonly HistoryValue[]
  const isBeginning = (of: readonly HistoryValue[]): boolean => equalValues(of, values.slice(0, of.length))
  const isOnOwn = (count: number): boolean =>
    list.length >= count &&
    equalValues(list.slice(list.length - count), own.slice(own.length - count)) &&
    isBeginning(list.slice(0, list.length - count))
  return own.some((_, at) => isOnOwn(at + 1)) || isBeginning(list) ? list : undefined
}

function keeps(guarantee: SessionGuarantee, reads: readonly Read[], order: readonly Write[]): boolean {
  const values = order.map(({ value }) => value)
  const sees = (read: Read, value: HistoryValue): boolean =>
    seenBy(read, values)!.some((each) => equalValues(each, value))
  switch (guarantee) {
    case 'read-your-writes':
      return reads.every((read) => order.every((write) => !isEarlier(write, read) || sees(read, write.value)))
    case 'monotonic-reads':
      return reads.every((later) =>
        reads.every(
          (read) => !isEarlier(read, later) || seenBy(read, values)!.every((value) => sees(later, value)),
        ),
      )
    case 'monotonic-writes':
      return order.every((write, at) => order.slice(at + 1).every((later) => !isEarlier(later, write)))
    case 'writes-follow-reads':
      return true
  }
}

/**
 * Returns the pairs of writes that writes-follow-reads orders: a write that one of `reads` saw, and a later write by
 * the reading client, to any key.
 */
const writesThatFollow = (
  reads: readonly Read[],
  done: readonly Transaction[],
): (readonly [StepRef, StepRef])[] => {
  const steps = done.flatMap((transaction) =>
    transaction.operations.map((_, step) => ({ transaction, step })),
  )
  const stepOf = ({ transaction, step }: StepRef) => transaction.operations[step]!
  return reads.flatMap((read) => {
    const seen = Array.isArray(read.value) ? (read.value as readonly HistoryValue[]) : [read.value]
    const sources = steps.filter(
      (each) =>
        stepOf(each).kind !== 'read' &&
        equalValues(stepOf(each).key, stepOf(read).key) &&
        seen.some((value) => equalValues(value, stepOf(each).value!)),
    )
    const later = steps.filter((each) => stepOf(each).kind !== 'read' && isEarlier(read, each))
    return sources.flatMap((source) => later.map((each) => [source, each] as const))
  })
}

const isEarlier = (first: StepRef, second: StepRef): boolean =>
  first.transaction === second.transaction
    ? first.step < second.step
    : comesBefore(first.transaction, second.transaction, 'process')

function isCyclic(before: readonly (readonly [StepRef, StepRef])[]): boolean {
  const name = ({ transaction, step }: StepRef): string => `${transaction.index}.${step}`
  return before.some(([first]) => {
    const reached = new Set<string>()
    const go = (from: string): void => {
      for (const [each, next] of before) {
        if (name(each) !== from || reached.has(name(next))) continue
        reached.add(name(next))
        go(name(next))
      }
    }
    go(name(first))
    return reached.has(name(first))
  })
}
