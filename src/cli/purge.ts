import { Dure } from '../app/dure.ts'
import { checkResourceName } from '../foundation/resource-name.ts'
import { counted } from '../foundation/text/counted.ts'
import { withoutUndefined } from '../foundation/without-undefined.ts'
import { refuseArgument } from '../ports/key-value/limits.ts'
import { formatDuration } from '../terminal/format.ts'
import { printable } from '../terminal/style.ts'
import { type CommandContext, say, withStore, writeJson } from './command-context.ts'
import { confirmRemoval } from './confirm-removal.ts'
import { exitCodes } from './exit-code.ts'
import { inSteps } from './in-steps.ts'
import type { GlobalOptions } from './options.ts'

const SHOWN_MAX = 20
const ENDED = ['done', 'undone', 'stopped']

/** Implements `dure saga purge` and `dure queue purge`. */
export async function purge(
  context: CommandContext,
  kind: 'saga' | 'queue',
  name: string,
  options: GlobalOptions & { readonly key?: string; readonly olderThan?: number; readonly yes?: boolean },
): Promise<void> {
  const { key, olderThan: olderThanMs, yes, timeoutMs } = options
  if (key === undefined && olderThanMs === undefined)
    refuseArgument('queue purge needs a selection', 'give --key, --older-than or both')
  checkResourceName(kind, name)
  const noun = kind === 'saga' ? 'run' : 'job'
  const withKey = key === undefined ? '' : ` with the key ${printable(key)}`
  const ofAge = olderThanMs === undefined ? '' : ` that ended at least ${formatDuration(olderThanMs)} ago`
  const effect = `permanently deletes the ended ${noun}s of ${name}${withKey}${ofAge}`
  await confirmRemoval(context, { name: key ?? name, effect, yes })
  const purged = await withStore(context, options, `${kind} purge`, async (store) => {
    const dure = new Dure(store)
    const call = { timeoutMs, signal: context.shell.interrupted }
    if (key === undefined) return inSteps(dure.queue(name).purge({ olderThanMs: olderThanMs!, ...call }))
    if (kind === 'queue')
      return inSteps(dure.queue(name).purge(withoutUndefined({ key, olderThanMs, ...call })))
    return inSteps(dure.saga(name, () => undefined).purge({ key, ...call }))
  })
  const { jobs, kept } = purged
  if (kept.length > 0) context.exitCode = exitCodes.no
  if (options.json) return writeJson(context, purged)
  say(
    context,
    `deleted ${'runs' in purged ? `${counted(purged.runs, 'run')} and ` : ''}${counted(jobs, 'job')}`,
  )
  if (kept.length === 0) return
  say(
    context,
    `kept ${counted(kept.length, noun)}: ${kind === 'saga' ? 'stop, cancel' : 'cancel'} or wait, and then purge again`,
  )
  for (const each of kept.slice(0, SHOWN_MAX))
    say(
      context,
      printable(
        `  ${each.id} is ${each.state}${'reason' in each && ENDED.includes(each.state) ? `, but ${each.reason}` : ''}`,
      ),
    )
  if (kept.length > SHOWN_MAX) say(context, '  … --json lists them all')
}
