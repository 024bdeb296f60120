import { equalBytes } from '../../../foundation/bytes.ts'
import type { Comparison, Operation, RangeComparison, Transaction } from '../key-value-store.ts'

/**
 * Copies a request so that it can be stored under its idempotency key, unaffected by changes to the caller's buffers.
 */
export function copyOf({ comparisons = [], ranges = [], operations }: Transaction): Transaction {
  return {
    comparisons: copies(comparisons),
    ranges: ranges.map(({ from, to, rows }) => ({
      from: from.slice(),
      to: to?.slice(),
      rows: copies(rows),
    })),
    operations: operations.map((operation) =>
      operation.kind === 'delete'
        ? { kind: 'delete', key: operation.key.slice() }
        : { ...operation, key: operation.key.slice(), value: operation.value.slice() },
    ),
  }
}

const copies = (comparisons: readonly Comparison[]): Comparison[] =>
  comparisons.map(({ key, version }) => ({ key: key.slice(), version }))

export function sameRequest(left: Transaction, right: Transaction): boolean {
  const leftRanges = left.ranges ?? []
  const rightRanges = right.ranges ?? []
  return (
    sameComparisons(left.comparisons ?? [], right.comparisons ?? []) &&
    leftRanges.length === rightRanges.length &&
    leftRanges.every((range, i) => sameRange(range, rightRanges[i]!)) &&
    left.operations.length === right.operations.length &&
    left.operations.every((operation, i) => sameOperation(operation, right.operations[i]!))
  )
}

const sameComparisons = (left: readonly Comparison[], right: readonly Comparison[]): boolean =>
  left.length === right.length &&
  left.every(({ key, version }, i) => equalBytes(key, right[i]!.key) && version === right[i]!.version)

const sameRange = (left: RangeComparison, right: RangeComparison): boolean =>
  equalBytes(left.from, right.from) &&
  (left.to === undefined || right.to === undefined ? left.to === right.to : equalBytes(left.to, right.to)) &&
  sameComparisons(left.rows, right.rows)

function sameOperation(left: Operation, right: Operation): boolean {
  if (left.kind !== right.kind || !equalBytes(left.key, right.key)) return false
  if (left.kind === 'delete' || right.kind === 'delete') return true
  return (
    equalBytes(left.value, right.value) &&
    left.ttlMs === right.ttlMs &&
    left.lease?.id === right.lease?.id &&
    countOf(left) === countOf(right)
  )
}

const countOf = (operation: Operation): number => (operation.kind === 'append' ? (operation.count ?? 1) : 0)
