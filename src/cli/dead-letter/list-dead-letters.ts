import { type AnyDeadLetter, findDeadLetters } from '../../app/find-dead-letters.ts'
import { formatErrorDetails } from '../../foundation/error-details.ts'
import { counted } from '../../foundation/text/counted.ts'
import { formatDuration } from '../../terminal/format.ts'
import { printable } from '../../terminal/style.ts'
import type { Cell } from '../../terminal/table.ts'
import { type CommandContext, say, withStore, writeData, writeJson } from '../command-context.ts'
import type { GlobalOptions } from '../options.ts'
import { labelCell, NAME_CHARACTERS_MAX, renderUsedColumns } from '../queue/format-job.ts'

const ERROR_CHARACTERS_MAX = 60
/** Leaves room for a UUID with a prefix, because `replay` and `discard` accept a key. */
const KEY_CHARACTERS_MAX = 48
/** The default limit of the table, which is built in memory. JSON is streamed, and has no default limit. */
export const TABLE_ROWS = 1_000

interface ListOptions extends GlobalOptions {
  readonly name?: string
  readonly stack?: boolean
  readonly limit?: number
  readonly after?: string
}

const COLUMNS = ['ID', 'NAME', 'KEY', 'ATTEMPTS', 'FAILED', 'ERROR'].map((title) => ({
  title,
  align: 'left' as const,
}))

/** Implements `dure dead-letter list`. */
export async function listDeadLetters(
  context: CommandContext,
  name: string,
  options: ListOptions,
): Promise<void> {
  const { timeoutMs, after, json, stack, limit = json ? Number.POSITIVE_INFINITY : TABLE_ROWS } = options
  const rows: Cell[][] = []
  let count = 0
  let lastId = ''
  const hasMore = await withStore(context, options, 'dead-letter list', async (store) => {
    for await (const letter of findDeadLetters(store, name, { timeoutMs, after })) {
      if (options.name !== undefined && letter.name !== options.name) continue
      if (count === limit) return true
      if (json) await writeJson(context, toJson(letter))
      else if (stack) await writeData(context, `${count === 0 ? '' : '\n'}${withStack(letter)}`)
      else rows.push(rowOf(letter))
      count++
      lastId = letter.id
    }
    return false
  })
  if (rows.length > 0) await writeData(context, renderUsedColumns(COLUMNS, rows, context.styles.stdout))
  if (hasMore) say(context, `there are more dead letters: continue with --after ${JSON.stringify(lastId)}`)
  if (count > 0 || json) return
  const named = options.name === undefined ? '' : ` named ${options.name}`
  say(
    context,
    printable(`${name} has no dead letters${named}${after === undefined ? '' : ` after ${after}`}`),
  )
}

const runsNote = (attempts: number, runs = attempts): string =>
  runs === attempts ? '' : ` (${counted(runs, 'run')})`

const rowOf = ({ id, name, key, attempts, runs, failedAtMs, error }: AnyDeadLetter): Cell[] => [
  { text: printable(id) },
  labelCell(name, NAME_CHARACTERS_MAX),
  labelCell(key, KEY_CHARACTERS_MAX),
  { text: `${attempts}×${runsNote(attempts, runs)}` },
  { text: `${formatDuration(Math.max(0, Date.now() - failedAtMs))} ago` },
  { text: shortened(printable(error)), tone: 'bad' },
]

function withStack({
  id,
  name,
  key,
  attempts,
  runs,
  failedAtMs,
  error,
  errorDetails,
}: AnyDeadLetter): string {
  const lines = (errorDetails === undefined ? error : formatErrorDetails(errorDetails)).split('\n')
  const notes = [name, key === undefined ? undefined : `key ${key}`].filter((note) => note !== undefined)
  const label = printable(notes.length === 0 ? id : `${id} (${notes.join(', ')})`)
  const title = `${label}: failed at ${new Date(failedAtMs).toISOString()}, attempt ${attempts}${runsNote(attempts, runs)}`
  return `${title}\n${lines.map((line) => `  ${printable(line)}\n`).join('')}`
}

const toJson = ({ addedAtMs, failedAtMs, ...rest }: AnyDeadLetter) => ({
  ...rest,
  addedAt: new Date(addedAtMs).toISOString(),
  failedAt: new Date(failedAtMs).toISOString(),
})

const shortened = (error: string): string =>
  error.length > ERROR_CHARACTERS_MAX ? `${error.slice(0, ERROR_CHARACTERS_MAX - 1)}…` : error
