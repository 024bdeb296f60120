import { checkNames, type Misplaced } from '../../foundation/check-names.ts'
import { refuseDryRun } from '../../foundation/refuse-dry-run.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'

/** These say how a request is sent, and never what it deletes. Programs share them between calls. */
const REQUEST_OPTIONS = ['signal', 'timeoutMs', 'session', 'consistency', 'read', 'acknowledge']
const TX_ADVICE = 'it cannot join a transaction, so make the call after the commit'

interface DeletionRules {
  /** The options of the call, besides those of a request. */
  readonly names?: object
  /** Options of related calls that are ignored, because they cannot ask this call to delete less. */
  readonly siblings?: readonly string[]
  readonly misplaced?: Misplaced
  /** How to delete less than the call does. */
  readonly advice?: string
}

/**
 * Throws `invalid` if a call that deletes is given an option that it does not know. Other calls ignore such an option.
 * Here it may be a filter or a condition, and ignoring it would delete more than the caller asked for.
 */
export function refuseUnknownOptions(
  call: string,
  options: object | undefined,
  { names = {}, siblings = [], misplaced, advice = 'remove it' }: DeletionRules = {},
): void {
  if (options === undefined || options === null) return
  if (!Object.hasOwn(names, 'dryRun')) refuseDryRun(call, options)
  const known = [...Object.keys(names), ...REQUEST_OPTIONS, ...siblings, 'dryRun']
  const suggested: object = { signal: true, timeoutMs: true, ...names }
  const isObject = typeof options === 'object' && !Array.isArray(options)
  const unknown = Object.entries(options).filter(
    ([name, value]) => value !== undefined && !known.includes(name),
  )
  // A misspelled or misplaced name gets more specific advice.
  checkNames<object>(
    `the options of ${call}`,
    isObject ? Object.fromEntries(unknown) : options,
    suggested,
    misplaced,
  )
  for (const [name] of unknown)
    refuseArgument(
      `${call} has no option "${name}", so nothing was deleted`,
      name === 'tx' ? TX_ADVICE : advice,
    )
}
