import { formatErrorDetails } from '../../foundation/error-details.ts'
import { type Letter, lettersOf } from '../../app/find-dead-letters.ts'
import { type CommandContext, say, withStore, writeData, writeJson } from '../command-context.ts'
import type { GlobalOptions } from '../options.ts'
import { formatDuration } from '../output/format.ts'
import { printable } from '../output/style.ts'
import { type Cell, renderTable } from '../output/table.ts'

const ERROR_CHARACTERS_MAX = 60

/** `dure dead-letter list`. */
export async function listDeadLetters(
  context: CommandContext,
  name: string,
  options: GlobalOptions & { readonly stack?: boolean },
): Promise<void> {
  const letters: Letter[] = []
  await withStore(context, options, 'dead-letter list', async (store) => {
    const { timeoutMs } = options
    for await (const letter of lettersOf(store, name, { timeoutMs })) {
      // One after the other: there may be many.
      if (options.json) await writeJson(context, shownIn(letter))
      else letters.push(letter)
    }
  })
  if (options.json) return
  if (letters.length === 0) return say(context, `${name} has no dead letters`)
  letters.sort((left, right) => left.failedAtMs - right.failedAtMs)
  if (options.stack) return writeData(context, letters.map(withStack).join('\n'))
  const columns = ['ID', 'TRIED', 'FAILED', 'ERROR'].map((title) => ({ title, align: 'left' as const }))
  const rows = letters.map(({ id, key = id, attempts, failedAtMs, error }): Cell[] => [
    { text: printable(key) },
    { text: `${attempts}×` },
    { text: `${formatDuration(Math.max(0, Date.now() - failedAtMs))} ago` },
    { text: shortened(printable(error)), tone: 'bad' },
  ])
  await writeData(context, renderTable(columns, rows, context.styles.stdout))
}

function withStack({ id, key = id, attempts, failedAtMs, error, errorDetails }: Letter): string {
  const lines = (errorDetails === undefined ? error : formatErrorDetails(errorDetails)).split('\n')
  const title = `${printable(key)}: failed at ${new Date(failedAtMs).toISOString()}, attempt ${attempts}`
  return `${title}\n${lines.map((line) => `  ${printable(line)}\n`).join('')}`
}

const shownIn = ({ addedAtMs, failedAtMs, ...rest }: Letter) => ({
  ...rest,
  addedAt: new Date(addedAtMs).toISOString(),
  failedAt: new Date(failedAtMs).toISOString(),
})

const shortened = (error: string): string =>
  error.length > ERROR_CHARACTERS_MAX ? `${error.slice(0, ERROR_CHARACTERS_MAX - 1)}…` : error
