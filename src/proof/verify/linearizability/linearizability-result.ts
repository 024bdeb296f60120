import type { CheckResult, Spent } from '../verdict/verdict.ts'
import type { Witness } from './witness/witness.ts'

/**
 * The result of `checkLinearizable`. `key` names the keys that are not linearizable or could not be decided, and is
 * `''` if the history has a single object. In `spent`, a step is one attempt to append an operation to the order.
 */
export type LinearizabilityResult = Linearizable | NotLinearizable | Undecided

export interface Linearizable extends CheckResult {
  readonly verdict: 'valid'
}

export interface NotLinearizable extends CheckResult {
  readonly verdict: 'invalid'
  readonly key: string
  /** The counterexample for the first group of keys that is not linearizable. */
  readonly witness: Witness
  /** The counterexamples for all groups of keys that are not linearizable. There are several only with `findAll`. */
  readonly witnesses: readonly Witness[]
}

export interface Undecided extends CheckResult {
  readonly verdict: 'unknown'
  readonly key: string
}

/** The result for one independent part of a history, as plain data that a worker thread can return. */
export type PartResult =
  | { readonly verdict: 'valid'; readonly key: string; readonly spent: Spent }
  | { readonly verdict: 'invalid'; readonly key: string; readonly spent: Spent; readonly witness: Witness }
  | { readonly verdict: 'unknown'; readonly key: string; readonly spent: Spent; readonly reason: string }

/** Combines the results of the parts. Parts that were skipped after a violation may be missing. */
export function combineParts(results: readonly PartResult[]): LinearizabilityResult {
  const spent: Spent = {
    steps: results.reduce((sum, result) => sum + result.spent.steps, 0),
    memoryBytes: results.reduce((most, result) => Math.max(most, result.spent.memoryBytes), 0),
  }
  const wrong = results.filter((result) => result.verdict === 'invalid')
  if (wrong.length > 0) {
    const witnesses = wrong.map(({ witness }) => witness)
    return {
      verdict: 'invalid',
      summary: witnesses.map(({ summary }) => summary).join(' '),
      anomalies: witnesses.map(({ summary, explanation, drawing, conflict }) => ({
        name: 'not-linearizable',
        explanation: `${summary}\n${explanation}`,
        drawing,
        events: conflict.map(({ call }) => call),
      })),
      spent,
      key: wrong[0]!.key,
      witness: witnesses[0]!,
      witnesses,
    }
  }
  const open = results.filter((result) => result.verdict === 'unknown')
  if (open.length > 0) {
    const keys = open.map(({ key }) => key)
    const which =
      keys[0] === ''
        ? 'The history'
        : keys.length === 1
          ? `Key ${keys[0]}`
          : `${keys.length} keys, such as ${keys[0]},`
    return {
      verdict: 'unknown',
      summary: `${which} could not be decided: ${open[0]!.reason}.`,
      anomalies: [],
      spent,
      key: keys[0]!,
    }
  }
  if (results.length === 0) {
    const summary =
      'The history cannot be checked: no operation completed, and none can have changed anything.'
    return { verdict: 'unknown', summary, anomalies: [], spent, key: '' }
  }
  return { verdict: 'valid', summary: 'The history is linearizable.', anomalies: [], spent }
}
