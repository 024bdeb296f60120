import type { RecordedOperation } from '../history/recorded-operation.ts'

/** Visits the calls and returns of the operations in event order. */
export function forEachEnd(
  operations: readonly RecordedOperation[],
  visit: (operation: RecordedOperation, end: 'call' | 'return') => void,
): void {
  // Returns are already nearly in call order, so this sort takes almost linear time.
  const returned = operations
    .filter((operation) => operation.return !== undefined)
    .sort((a, b) => a.return! - b.return!)
  let next = 0
  for (const operation of operations) {
    while (next < returned.length && returned[next]!.return! < operation.call) {
      visit(returned[next++]!, 'return')
    }
    visit(operation, 'call')
  }
  while (next < returned.length) visit(returned[next++]!, 'return')
}
