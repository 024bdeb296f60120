/** Starts a log line that the reporter repeats in its summary. */
export const SKIPPED_PREFIX = 'Skipped '

export interface Prerequisite {
  /** The server or program, as in "the tests that need etcd". */
  readonly name: string
  readonly isPresent: boolean
  /** How to get it. */
  readonly remedy: string
  /** The environment variable that turns its absence into a failure. */
  readonly requiredBy?: string
}

/** Whether the tests that need something besides Node can run. If not, the summary of the run says why. */
export function hasPrerequisite({ name, isPresent, remedy, requiredBy }: Prerequisite): boolean {
  if (isPresent) return true
  if (requiredBy !== undefined && process.env[requiredBy] !== undefined)
    throw new Error(`${requiredBy} is set, but ${name} was not found: ${remedy}`)
  console.log(`${SKIPPED_PREFIX}the tests that need ${name}: ${remedy}`)
  return false
}
