import {
  type GroupName,
  hasGroup,
  type ListedFailingEvent,
  readFailingEvents,
} from '../../blocks/topic/admin.ts'
import { DureError } from '../../foundation/errors.ts'
import { counted } from '../../foundation/text/counted.ts'
import { formatDuration } from '../../terminal/format.ts'
import { printable } from '../../terminal/style.ts'
import { type Cell, renderTable } from '../../terminal/table.ts'
import { type CommandContext, say, withStore, writeData, writeJson } from '../command-context.ts'
import { TABLE_ROWS } from '../dead-letter/list-dead-letters.ts'
import { exitCodes } from '../exit-code.ts'
import type { GlobalOptions } from '../options.ts'
import { labelCell } from '../queue/format-job.ts'

const KEY_CHARACTERS_MAX = 48
const ERROR_CHARACTERS_MAX = 60

const COLUMNS = ['ID', 'KEY', 'ATTEMPTS', 'FAILING FOR', 'RETRY', 'ERROR'].map((title) => ({
  title,
  align: 'left' as const,
}))

/** The rows of failing events are in the store, so these commands need no connection to Kafka. */
function withFailingEvents<Result>(
  context: CommandContext,
  { topic, group }: GroupName,
  options: GlobalOptions,
  use: (events: AsyncIterable<ListedFailingEvent>) => Promise<Result>,
): Promise<Result> {
  const call = { timeoutMs: options.timeoutMs }
  return withStore(context, options, 'topic', async (store) => {
    if (!(await hasGroup(store, { topic, group }, call)))
      throw new DureError('invalid', `${topic} has no consumer group ${group}: see \`dure topic list\``)
    return use(readFailingEvents(store, { topic, group }, call))
  })
}

/** Implements `dure topic failing`. */
export async function listFailingEvents(
  context: CommandContext,
  name: GroupName,
  options: GlobalOptions,
): Promise<void> {
  const rows: Cell[][] = []
  const hasMore = await withFailingEvents(context, name, options, async (events) => {
    for await (const event of events) {
      if (rows.length === TABLE_ROWS) return true
      if (options.json) await writeJson(context, event)
      else rows.push(rowOf(event))
    }
    return false
  })
  if (options.json) return
  if (rows.length === 0) return say(context, `${name.group} has no failing events`)
  await writeData(context, renderTable(COLUMNS, rows, context.styles.stdout))
  if (hasMore) say(context, 'there are more failing events: --json prints all of them')
}

function rowOf({ id, key, attempts, sinceMs, retryAtMs, isSnoozed, error }: ListedFailingEvent): Cell[] {
  const nowMs = Date.now()
  const retry = retryAtMs > nowMs ? `in ${formatDuration(retryAtMs - nowMs)}` : 'due'
  return [
    { text: printable(id) },
    labelCell(key, KEY_CHARACTERS_MAX),
    { text: `${attempts}×` },
    { text: formatDuration(Math.max(0, nowMs - sinceMs)) },
    { text: isSnoozed ? `${retry} (snoozed)` : retry },
    { ...labelCell(error, ERROR_CHARACTERS_MAX), tone: 'bad' },
  ]
}

/** Implements `dure topic retry` and `dure topic dead-letter`, for the events with this id or key, or for all. */
export async function resolveFailingEvents(
  context: CommandContext,
  action: 'retry' | 'deadLetter',
  { id, ...name }: GroupName & { readonly id: string | undefined },
  options: GlobalOptions,
): Promise<void> {
  let count = 0
  await withFailingEvents(context, name, options, async (events) => {
    for await (const event of events) {
      if (id !== undefined && event.id !== id && event.key !== id) continue
      if (await event[action]({ timeoutMs: options.timeoutMs })) count++
    }
  })
  if (id !== undefined && count === 0) {
    context.exitCode = exitCodes.no
    const advice = `see \`dure topic failing ${name.topic} ${name.group}\``
    return say(context, printable(`${name.group} has no failing event with the id or key ${id}: ${advice}`))
  }
  const verb = action === 'retry' ? 'retry' : 'dead-letter'
  say(context, `asked the members of ${name.group} to ${verb} ${counted(count, 'event')}`)
}
