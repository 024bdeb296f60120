import { Dure } from '../../app/dure.ts'
import { renderTable } from '../../terminal/table.ts'
import { type CommandContext, say, withStore, writeData, writeJson } from '../command-context.ts'
import type { GlobalOptions } from '../options.ts'

/** Implements `dure queue history`. */
export async function showHistory(
  context: CommandContext,
  queue: string,
  options: GlobalOptions,
): Promise<void> {
  const counts = await withStore(context, options, 'queue history', (store) =>
    new Dure(store).queue(queue).countEnded({ timeoutMs: options.timeoutMs }),
  )
  if (options.json) return writeJson(context, counts)
  const columns = Object.keys(counts).map(
    (state) => ({ title: state.toUpperCase(), align: 'right' }) as const,
  )
  const row = Object.values(counts).map((count) => ({ text: String(count) }))
  await writeData(context, renderTable(columns, [row], context.styles.stdout))
  say(context, 'only the jobs that the queue still retains are counted; see its options keepMs and history')
}
