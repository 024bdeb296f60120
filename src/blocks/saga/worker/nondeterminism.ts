interface Runs {
  /** Names of steps that a run before has asked for. */
  readonly recorded: readonly string[]
  /** By the last run. */
  readonly called: readonly string[]
  /** Of the run before and the last one, where both have returned. */
  readonly results?: readonly unknown[]
}

const ADVICE = 'keep the time, random values and all that comes from outside in a step'

/** How the function of a saga came out differently when it ran again from its top; undefined when it did not. */
export function findNondeterminism({ recorded, called, results = [] }: Runs): string | undefined {
  const skipped = recorded.find((name) => !called.includes(name))
  if (skipped !== undefined)
    return `the function did not ask for its step ${skipped} when it ran again: ${ADVICE}`
  const [before, again] = results.map((result) => JSON.stringify(result))
  return before === again
    ? undefined
    : `the function returned ${before} first and ${again} when it ran again: ${ADVICE}`
}
