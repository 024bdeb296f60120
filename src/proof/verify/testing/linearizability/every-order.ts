import type { Operation } from '../../history/operation.ts'
import { type Model, refused } from '../../linearizability/model.ts'

export interface TriedOperation<Input, Output> extends Operation<Input, Output> {
  /**
   * True if a valid order may omit the operation. If included, it must still take effect before its `return`, if it has
   * one.
   */
  readonly isFree: boolean
}

/**
 * For tests: decides by brute force whether a linearization exists. Tries every subset of the operations that need not
 * take effect (`isFree`), in every order that real time allows.
 */
export function hasOrder<State, Input, Output>(
  operations: readonly TriedOperation<Input, Output>[],
  model: Model<State, Input, Output>,
): boolean {
  const endOf = (operation: TriedOperation<Input, Output>) => operation.return ?? Number.POSITIVE_INFINITY
  const search = (
    left: readonly TriedOperation<Input, Output>[],
    state: State,
    latestCall: number,
  ): boolean => {
    const required = left.filter(({ isFree }) => !isFree)
    if (required.length === 0) return true
    const firstReturn = Math.min(...required.map(endOf))
    return left.some((operation) => {
      if (operation.call > firstReturn || endOf(operation) < latestCall) return false
      const { input, output, isFree, call } = operation
      const after = model.step(state, input, isFree ? undefined : output)
      if (after === refused) return false
      return search(
        left.filter((other) => other !== operation),
        after,
        Math.max(latestCall, call),
      )
    })
  }
  return search(operations, model.initial, -1)
}

/** Converts a history to the input of `hasOrder`. Failed operations are dropped, and unknown ones become optional. */
export const asTried = <Input, Output>(
  history: readonly Operation<Input, Output>[],
): TriedOperation<Input, Output>[] =>
  history
    .filter(({ outcome }) => outcome !== 'failed')
    .map((operation) =>
      operation.outcome === 'ok'
        ? { ...operation, isFree: false }
        : { ...operation, isFree: true, return: undefined },
    )
