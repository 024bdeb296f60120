import type { Execution } from './interpreter.ts'

/**
 * Describes how a program has ended, so that Dure and the reference can be compared: the run's state, what its function
 * has seen, and the state of each child by path.
 */
export function describeOutcome(
  state: string,
  parent: Execution,
  children: ReadonlyMap<string, string>,
): string {
  const seen = parent.end?.seen ?? parent.seen.join(' ')
  // The children of a compensated run are all compensated or stopped, which a guarantee checks.
  const states = state === 'undone' ? [] : [...children].map(([path, each]) => `; ${path} ${each}`)
  return `${state}: ${seen}${states.sort().join('')}`
}
