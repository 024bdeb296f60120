import { Dure } from '../app/dure.ts'
import { checkResourceName } from '../foundation/resource-name.ts'
import { counted } from '../foundation/text/counted.ts'
import { printable } from '../terminal/style.ts'
import { type CommandContext, say, withStore, writeJson } from './command-context.ts'
import { confirmRemoval } from './confirm-removal.ts'
import { exitCodes } from './exit-code.ts'
import type { GlobalOptions } from './options.ts'

const SHOWN_MAX = 20
const ENDED = ['done', 'undone', 'stopped']

/** Implements `dure saga purge` and `dure queue purge`. */
export async function purge(
  context: CommandContext,
  kind: 'saga' | 'queue',
  name: string,
  options: GlobalOptions & { readonly key: string; readonly yes?: boolean },
): Promise<void> {
  const { key, yes, timeoutMs } = options
  checkResourceName(kind, name)
  const noun = kind === 'saga' ? 'run' : 'job'
  const effect = `permanently deletes the ended ${noun}s of ${name} with the key ${printable(key)}`
  await confirmRemoval(context, { name: key, effect, yes })
  const purged = await withStore(context, options, `${kind} purge`, async (store) => {
    const dure = new Dure(store)
    const block = kind === 'saga' ? dure.saga(name, () => undefined) : dure.queue(name)
    return block.purge({ key, timeoutMs, signal: context.shell.interrupted })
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
