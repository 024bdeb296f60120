import type { History, Operation } from '../../verify/history/operation.ts'
import type { KeyValueInput, KeyValueOutput } from '../../verify/linearizability/key-value-operation.ts'
import type { AppliedOnce } from '../invariants/applied-once.ts'

/**
 * Replaces each write of unknown outcome with its actual outcome, which the simulation knows from the log. A write
 * whose value was committed becomes a success with that version; otherwise the write is dropped. This makes the
 * linearizability check stricter and faster. Deletes have no value to look up, so they stay unknown.
 */
export function resolveUnknownWrites(
  history: History<KeyValueInput, KeyValueOutput>,
  applied: AppliedOnce,
): History<KeyValueInput, KeyValueOutput> {
  // Find the end of the history. A write that turns out to have committed is recorded as returning after this point.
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
