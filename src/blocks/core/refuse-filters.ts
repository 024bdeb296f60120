import { checkNames, type Misplaced } from '../../foundation/check-names.ts'
import { refuseDryRun } from '../../foundation/refuse-dry-run.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import type { BlockContext } from './block-context.ts'
import { logOf } from './monitor.ts'

/** These say how a request is sent, and never what it deletes. Programs share them between calls. */
const REQUEST_OPTIONS = ['signal', 'timeoutMs', 'session', 'consistency', 'read', 'acknowledge']
/** The first words of the options with which Dure and similar libraries select items, such as `olderThanMs` or `jobIds`. */
const FILTER_WORDS = new Set(
  [
    'id ids key keys name names prefix pattern match tag tags type state states status job group partition',
    'where filter if only except tx',
    'older newer age before after since until from to up start end grace ttl limit count max min keep',
  ].flatMap((words) => words.split(' ')),
)
const TX_ADVICE = 'it cannot join a transaction, so make the call after the commit'

interface DeletionRules {
  /** The options of the call, besides those of a request. */
  readonly names?: object
  /** Options of related calls that are ignored, because they cannot ask this call to delete less. */
  readonly siblings?: readonly string[]
  readonly misplaced?: Misplaced
  /** How to delete less than the call does. */
  readonly advice?: string
  /** Where to warn of the other unknown options, unless the caller does that itself. */
  readonly context?: BlockContext
}

/**
 * Throws `invalid` if a call that deletes is given a filter or a condition that it does not have, because ignoring that
 * would delete more than the caller asked for. Other unknown options are ignored, as in every call.
 */
export function refuseFilters(
  call: string,
  options: object | undefined,
  { names = {}, siblings = [], misplaced, advice = 'remove it', context }: DeletionRules = {},
): void {
  if (options === undefined || options === null) return
  if (!Object.hasOwn(names, 'dryRun')) refuseDryRun(call, options)
  const known = [...Object.keys(names), ...REQUEST_OPTIONS, ...siblings, 'dryRun']
  const suggested: object = { signal: true, timeoutMs: true, ...names }
  const isObject = typeof options === 'object' && !Array.isArray(options)
  // A lock or a job is passed for its signal. Its name and key select nothing.
  if (isObject && 'token' in options && 'signal' in options) return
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
  const filter = unknown.find(([name]) => FILTER_WORDS.has(name.split(/(?=[A-Z_])/)[0]!))?.[0]
  if (filter !== undefined)
    refuseArgument(
      `${call} has no option "${filter}", so nothing was deleted`,
      filter === 'tx' ? TX_ADVICE : advice,
    )
  if (context === undefined) return
  for (const [option] of unknown)
    logOf(context).warnOnce(
      { event: 'unknown-option', where: `${call} ${option}`, option },
      `${call} ignores the option ${JSON.stringify(option)}: ${advice}`,
    )
}
