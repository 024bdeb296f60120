import { type AnyDeadLetter, findDeadLetters } from '../../app/find-dead-letters.ts'
import { formatErrorDetails } from '../../foundation/error-details.ts'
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
  const deadLetters: AnyDeadLetter[] = []
  await withStore(context, options, 'dead-letter list', async (store) => {
    const { timeoutMs } = options
    for await (const deadLetter of findDeadLetters(store, name, { timeoutMs })) {
      // One after the other: there may be many.
      if (options.json) await writeJson(context, shownIn(deadLetter))
      else deadLetters.push(deadLetter)
    }
  })
  if (options.json) return
  if (deadLetters.length === 0) return say(context, `${name} has no dead letters`)
  deadLetters.sort((left, right) => left.failedAtMs - right.failedAtMs)
  if (options.stack) return writeData(context, deadLetters.map(withStack).join('\n'))
  const columns = ['ID', 'TRIED', 'FAILED', 'ERROR'].map((title) => ({ title, align: 'left' as const }))
  const rows = deadLetters.map(({ id, key = id, attempts, failedAtMs, error }): Cell[] => [
    { text: printable(key) },
    { text: `${attempts}×` },
    { text: `${formatDuration(Math.max(0, Date.now() - failedAtMs))} ago` },
    { text: shortened(printable(error)), tone: 'bad' },
  ])
  await writeData(context, renderTable(columns, rows, context.styles.stdout))
}

function withStack({ id, key = id, attempts, failedAtMs, error, errorDetails }: AnyDeadLetter): string {
  const lines = (errorDetails === undefined ? error : formatErrorDetails(errorDetails)).split('\n')
  const title = `${printable(key)}: failed at ${new Date(failedAtMs).toISOString()}, attempt ${attempts}`
  return `${title}\n${lines.map((line) => `  ${printable(line)}\n`).join('')}`
}

const shownIn = ({ addedAtMs, failedAtMs, ...rest }: AnyDeadLetter) => ({
  ...rest,
  addedAt: new Date(addedAtMs).toISOString(),
  failedAt: new Date(failedAtMs).toISOString(),
})

const shortened = (error: string): string =>
  error.length > ERROR_CHARACTERS_MAX ? `${error.slice(0, ERROR_CHARACTERS_MAX - 1)}…` : error
