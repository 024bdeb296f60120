import type { History, Operation } from '../../verify/history/operation.ts'
import type { KeyValueInput, KeyValueOutput } from '../../verify/linearizability/key-value-operation.ts'
import type { AppliedOnce } from '../invariants/applied-once.ts'

/**
 * Resolves writes whose clients never learned the outcome, using the simulation's view of the log. A
 * committed value took effect after its call, with that version; any other value was never written. This is
 * stricter than "unknown", so the checker detects more and searches less. Deletes write no value and stay
 * unknown.
 */
export function resolveUnknownWrites(
  history: History<KeyValueInput, KeyValueOutput>,
  applied: AppliedOnce,
): History<KeyValueInput, KeyValueOutput> {
  // Find the position of the last event, so that resolved writes can return after it.
  let end = 0
  for (const operation of history) end = Math.max(end, operation.call, operation.return ?? 0)
  return history.flatMap((operation): Operation<KeyValueInput, KeyValueOutput>[] => {
    if (operation.outcome !== 'unknown') return [operation]
    const value = writtenValue(operation.input)
    if (value === undefined) return [operation]
    const version = applied.versionOf(value)
    if (version === undefined) return []
    return [{ ...operation, outcome: 'ok', return: ++end, output: { kind: 'written', version } }]
  })
}

function writtenValue(input: KeyValueInput): string | undefined {
  switch (input.kind) {
    case 'put':
      return input.value
    case 'commit':
      return input.operations.find(({ value }) => value !== undefined)?.value
    case 'get':
    case 'delete':
      return undefined
  }
}
