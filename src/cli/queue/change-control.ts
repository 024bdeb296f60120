import type { PerKey } from '../../blocks/queue/inspect.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { type CommandContext, say } from '../command-context.ts'
import type { GlobalOptions } from '../options.ts'
import { KEY_CHARACTERS_MAX, resumeAdvice, type Target, withTarget } from './control-target.ts'
import { formatPerKey, labelCell } from './format-job.ts'

const subjectOf = ({ name }: Target, key: string | undefined): string =>
  key === undefined ? name : `the key ${labelCell(key, KEY_CHARACTERS_MAX).text} of ${name}`

/** Implements `pause` and `resume` of `dure queue` and `dure saga`. */
export function setPaused(
  context: CommandContext,
  target: Target,
  action: 'pause' | 'resume',
  options: GlobalOptions & { readonly key?: string },
): Promise<void> {
  const { key, timeoutMs } = options
  return withTarget(context, target, options, async (block) => {
    await (key === undefined ? block : block.key(key))[action]({ timeoutMs })
    const state = action === 'pause' ? `paused: ${resumeAdvice(target, key)}` : 'resumed'
    say(context, `${subjectOf(target, key)} is ${state}`)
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
  return withTarget(context, target, options, async (block) => {
    await block.key(key).setLimits(limits, { timeoutMs })
    const state = remove ? 'has no limits of its own' : `has its own limits: ${formatPerKey(limits)}`
    say(context, `${subjectOf(target, key)} ${state}`)
  })
}
