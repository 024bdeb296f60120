import { errorText } from '../../blocks/core/error-text.ts'
import type { PerKey } from '../../blocks/queue/inspect.ts'
import { isInUse } from '../../blocks/saga/inspect.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import { type CommandContext, say } from '../command-context.ts'
import type { GlobalOptions } from '../options.ts'
import { KEY_CHARACTERS_MAX, resumeAdvice, sayWarning, type Target, withTarget } from './control-target.ts'
import { formatPerKey, labelCell } from './format-job.ts'

const subjectOf = ({ name }: Target, key: string | undefined): string =>
  key === undefined ? name : `the key ${labelCell(key, KEY_CHARACTERS_MAX).text} of ${name}`

/** A name may be paused before its first use, so a mistyped one gets a warning, and not an error. */
async function warnIfUnused(
  context: CommandContext,
  store: KeyValueStore,
  { kind, name }: Target,
  { timeoutMs }: GlobalOptions,
): Promise<void> {
  try {
    if (await isInUse({ store, runtime: nodeTime }, kind, name, { timeoutMs })) return
    const lacks = kind === 'queue' ? 'no jobs and no workers' : 'no runs'
    sayWarning(context, `the ${kind} ${name} has ${lacks}: check its name with \`dure ${kind} list\``)
  } catch (error) {
    // The change has been stored, so the command must not fail.
    sayWarning(context, `the change has been stored, but the check of the name failed: ${errorText(error)}`)
  }
}

/** Implements `pause` and `resume` of `dure queue` and `dure saga`. */
export function setPaused(
  context: CommandContext,
  target: Target,
  action: 'pause' | 'resume',
  options: GlobalOptions & { readonly key?: string },
): Promise<void> {
  const { key, timeoutMs } = options
  return withTarget(context, target, options, async (block, keys, store) => {
    const handle = key === undefined ? block : block.key(key)
    const isNeedless = action === 'resume' && key !== undefined && !(await keys.isPaused(key, { timeoutMs }))
    await handle[action]({ timeoutMs })
    const state = action === 'pause' ? `paused: ${resumeAdvice(target, key)}` : 'resumed'
    const needless = `was not paused: see \`dure ${target.kind} keys ${target.name}\``
    say(context, `${subjectOf(target, key)} ${isNeedless ? needless : `is ${state}`}`)
    await warnIfUnused(context, store, target, options)
  })
}

/** Implements `dure queue limit` and `dure saga limit`. */
export function setLimits(
  context: CommandContext,
  target: Target,
  options: GlobalOptions & PerKey & { readonly key: string; readonly remove?: boolean },
): Promise<void> {
  const { key, concurrency, perSecond, remove, timeoutMs } = options
  const limits = { concurrency, perSecond }
  if (!remove && concurrency === undefined && perSecond === undefined)
    refuseArgument('no limit was given', 'pass --concurrency, --per-second or both, or --remove')
  return withTarget(context, target, options, async (block, _keys, store) => {
    await block.key(key).setLimits(limits, { timeoutMs })
    const state = remove ? 'has no limits of its own' : `has its own limits: ${formatPerKey(limits)}`
    say(context, `${subjectOf(target, key)} ${state}`)
    await warnIfUnused(context, store, target, options)
  })
}
