import { DureError } from '../../foundation/errors.ts'
import type { TableOptions, TableSource } from './csv/table-options.ts'
import { peek } from './peek.ts'
import { type FileRecord, readRecords } from './read-records.ts'
import { toUtf8 } from './to-utf8.ts'

/** The `dure import` flags that describe the format of the input file. */
export interface FileOptions extends TableOptions {
  readonly format?: 'json' | 'jsonl' | 'csv' | 'tsv' | undefined
  readonly encoding?: string | undefined
}

const TABLE_FLAGS: Readonly<Record<keyof TableOptions, string>> = {
  types: '--types',
  decimal: '--decimal',
  separator: '--separator',
  headerLine: '--header-line',
  columns: '--columns',
  allowShortRows: '--allow-short-rows',
  literalQuotes: '--literal-quotes',
  multilineCells: '--multiline-cells',
  totals: '--totals',
}

/** The format is detected from at most this many bytes. */
const BEGINNING_BYTES = 4_096

/** Streams the records of a JSON, JSON Lines, CSV or TSV file. Errors: `invalid`, with the position and the cause. */
export async function* readFile(
  chunks: AsyncIterable<Uint8Array>,
  source: FileOptions & TableSource & { readonly onTable?: () => void },
): AsyncGenerator<FileRecord> {
  const { name, format } = source
  const { beginning, all } = await peek(
    toUtf8(chunks, name, source.encoding),
    (bytes) => bytes.length >= BEGINNING_BYTES || startOf(bytes).length >= 2,
  )
  if (format === undefined ? isJson(name, startOf(beginning)) : format.startsWith('json')) {
    const flag = Object.entries(TABLE_FLAGS).find(
      ([option]) => source[option as keyof TableOptions] !== undefined,
    )
    if (flag === undefined || startOf(beginning) === '') return yield* readRecords(all, name)
    const advice = `omit ${flag[1]}, or add --format csv`
    throw new DureError('invalid', `${flag[1]} applies to CSV, but ${name} is read as JSON: ${advice}`)
  }
  source.onTable?.()
  // Imported lazily, so that other commands do not load the CSV parser.
  const { readTable } = await import('./csv/read-table.ts')
  yield* readTable(all, { ...source, separator: source.separator ?? (format === 'tsv' ? '\t' : undefined) })
}

/** Decodes the first characters of a file, without whitespace and the byte order mark, to detect its format. */
const startOf = (bytes: Uint8Array): string =>
  new TextDecoder().decode(bytes.subarray(0, BEGINNING_BYTES), { stream: true }).replaceAll(/\s/g, '')

function isJson(name: string, start: string): boolean {
  if (start === '' || /\.(json|jsonl|ndjson)$/i.test(name)) return true
  // A file with a CSV or TSV extension needs stronger evidence of being JSON, because the title or first cell of a
  // table may also start with a bracket.
  return /\.(csv|tsv|tab)$/i.test(name) ? /^(\{"|\[\{|\[\]$)/.test(start) : /^[[{]/.test(start)
}
