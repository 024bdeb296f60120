import { formatCount } from '../../foundation/text/counted.ts'
import { type Cell, renderTable } from '../../terminal/table.ts'
import { type CommandContext, say, writeData, writeJson } from '../command-context.ts'
import type { GlobalOptions } from '../options.ts'
import { KEY_CHARACTERS_MAX, type Target, withTarget } from './control-target.ts'
import { formatPerKey, labelCell } from './format-job.ts'

/** Implements `dure queue keys` and `dure saga keys`. */
export async function listKeys(
  context: CommandContext,
  target: Target,
  options: GlobalOptions & { readonly key?: string; readonly after?: string; readonly limit: number },
): Promise<void> {
  const { key, after: cursor, limit, timeoutMs } = options
  const { keys, next } = await withTarget(context, target, options, async (_block, reader) =>
    key === undefined
      ? reader.page({ cursor, limit, timeoutMs })
      : { keys: [await reader.one(key, { timeoutMs })], next: undefined },
  )
  if (options.json) for (const each of keys) await writeJson(context, each)
  else if (keys.length > 0) {
    const columns = ['KEY', 'BACKLOG', 'OWN LIMITS', ''].map(
      (title) => ({ title, align: title === 'BACKLOG' ? 'right' : 'left' }) as const,
    )
    const rows = keys.map(({ key, backlog, limits, isPaused }): Cell[] => [
      labelCell(key, KEY_CHARACTERS_MAX),
      { text: formatCount(backlog) },
      formatPerKey(limits) === '' ? { text: 'none', tone: 'quiet' } : { text: formatPerKey(limits) },
      { text: isPaused ? 'paused' : '', tone: 'warn' },
    ])
    await writeData(context, renderTable(columns, rows, context.styles.stdout))
  } else if (next === undefined) {
    const which = cursor === undefined ? 'no key' : 'no further key'
    say(context, `${which} of ${target.name} is paused or has its own limits`)
  }
  if (next !== undefined) say(context, `there are more: continue with --after ${next}`)
}
