interface Runs {
  /** The steps that an earlier run called. */
  readonly recorded: readonly string[]
  /** The steps that the latest run called. */
  readonly called: readonly string[]
  /** The results of the earlier and the latest run, if both returned. */
  readonly results?: readonly unknown[]
}

const ADVICE = 'read the time, random values and external state inside a step'

/** Describes how a replay differed from the earlier run. Returns undefined if it did not. */
export function findNondeterminism({ recorded, called, results = [] }: Runs): string | undefined {
  const skipped = recorded.find((name) => !called.includes(name))
  if (skipped !== undefined) return `the function did not call its step ${skipped} on replay: ${ADVICE}`
  const [before, again] = results.map((result) => JSON.stringify(result))
  return before === again
    ? undefined
    : `the function returned ${before} first and ${again} on replay: ${ADVICE}`
}
