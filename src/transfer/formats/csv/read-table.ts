import { DureError } from '../../../foundation/errors.ts'
import { counted } from '../../../foundation/text/counted.ts'
import { peek } from '../peek.ts'
import type { FileRecord } from '../read-records.ts'
import { cellJson } from './cell-types.ts'
import { columnName, columnsNamed, findLayout, type Layout, repeatsHeader } from './find-layout.ts'
import { type Row, readRows } from './read-rows.ts'
import type { CellType, TableSource } from './table-options.ts'
import { looksLikeTotal } from './total-row.ts'

interface Column {
  readonly name: string
  readonly type: CellType
  /**
   * Whether the column has an empty header cell. Empty cells of such a column are not imported, because the column is
   * usually an artifact of a trailing separator on each line.
   */
  readonly isUnnamed: boolean
  /** The names by which the `--key` template refers to this column, in the template's spelling. */
  readonly keyFields: readonly string[]
}

/** The number of bytes at the start of the file that are searched for the header row. */
const BEGINNING_BYTES = 256 << 10

/**
 * Streams the rows of a CSV or TSV file in UTF-8 as records, with one field for each column.
 *
 * Errors: `invalid`, with the line, the cause and the flag that resolves it.
 */
export async function* readTable(
  chunks: AsyncIterable<Uint8Array>,
  source: TableSource,
): AsyncGenerator<FileRecord> {
  const { name, warn } = source
  const { beginning, all } = await peek(chunks, (bytes) => bytes.length >= BEGINNING_BYTES)
  const layout = await findLayout(beginning, source)
  if (layout === undefined) return
  const { header, headerLine, titleRows } = layout
  if (titleRows > 0)
    warn(`skipped ${counted(titleRows, 'row')} above the header, which is on line ${headerLine}`)
  const columns = columnsOf(header, source)
  const unnamed = new Set(columns.filter(({ isUnnamed }) => isUnnamed))
  const repeats = { count: 0, firstLine: 0 }
  const totals = { count: 0, firstLine: 0 }
  const cellSource = { ...source, separator: layout.separator }
  let number = 0
  for await (const row of readRows(all, name, layout)) {
    if (row.line <= headerLine) continue
    if (repeatsHeader(row, header)) {
      if (repeats.count++ === 0) repeats.firstLine = row.line
      continue
    }
    if (source.totals !== 'keep' && looksLikeTotal(row)) {
      if (source.totals === undefined)
        throw new DureError(
          'invalid',
          `line ${row.line} of ${name} looks like a total: add --totals skip to leave out such rows, or --totals keep to import them`,
        )
      if (totals.count++ === 0) totals.firstLine = row.line
      continue
    }
    if (!source.multilineCells && looksLikeMergedRows(row, columns, layout))
      throw new DureError(
        'invalid',
        `line ${row.line} of ${name} has a quoted cell that seems to contain later rows: add --literal-quotes if its quotation marks are ordinary characters, such as ditto marks, or --multiline-cells if it is one cell`,
      )
    checkWidth(row, columns, layout, source)
    for (const column of unnamed) {
      const at = columns.indexOf(column)
      if (!row.cells[at]) continue
      warn(`column ${at + 1} has no name in the header, so it is imported as "${column.name}"`)
      unnamed.delete(column)
    }
    yield toRecord(row, ++number, columns, cellSource)
  }
  if (totals.count > 0)
    warn(`skipped rows that look like totals: ${totals.count}, from line ${totals.firstLine}`)
  if (repeats.count > 0)
    warn(`skipped rows that repeat the header: ${repeats.count}, from line ${repeats.firstLine}`)
}

/** Gives every column a distinct name, and finds the columns that the flags name. */
function columnsOf(
  header: readonly string[],
  { name: file, keyFields = [], types, warn }: TableSource,
): Column[] {
  const written = header.map(columnName)
  const taken = new Set(written)
  const names = written.map((name, at) => {
    const first = written.indexOf(name)
    if (name !== '' && first === at) return name
    let suffix = name === '' ? at + 1 : 2
    while (taken.has(`${name || 'column'}_${suffix}`)) suffix++
    const distinct = `${name || 'column'}_${suffix}`
    taken.add(distinct)
    if (name !== '')
      warn(
        `columns ${first + 1} and ${at + 1} are both named "${name}", so column ${at + 1} is imported as "${distinct}"`,
      )
    return distinct
  })
  const positionOf = (flag: string, given: string, among: readonly string[]): number => {
    const [first, second] = columnsNamed(among, given)
    if (first !== undefined && second === undefined) return first
    const problem =
      first === undefined
        ? `${flag} names the column "${given}", but ${file} has ${among.map((name) => JSON.stringify(name)).join(', ')}`
        : `${flag} is ambiguous, because columns ${first + 1} and ${second! + 1} of ${file} both match "${given}": rename one in the file, or give new names with --columns and --header-line`
    throw new DureError('invalid', problem)
  }
  const keyPositions = keyFields.map((field) => positionOf('--key', field, written))
  const typeAt = new Map([...(types ?? [])].map(([name, type]) => [positionOf('--types', name, names), type]))
  return names.map((name, at) => ({
    name,
    type: typeAt.get(at) ?? 'string',
    isUnnamed: written[at] === '',
    keyFields: keyFields.filter((_, index) => keyPositions[index] === at),
  }))
}

/**
 * Whether a row spans several lines that would each be a complete row if quotation marks were ordinary characters. Two
 * ditto marks (") in a column have this effect: they are valid quoting for everything between them.
 */
function looksLikeMergedRows({ cells }: Row, columns: readonly Column[], { separator }: Layout): boolean {
  if (!cells.some((cell) => /[\r\n]/.test(cell))) return false
  // Any line is a complete row of a table with one column, so only quotation marks alone on their lines are evidence.
  if (columns.length === 1) return /^[\r\n]/.test(cells[0]!) && /[\r\n]$/.test(cells[0]!)
  const widths = cells
    .join(separator)
    .split(/[\r\n]+/)
    .map((line) => line.split(separator).length)
  return widths.every(
    (width) => width >= requiredWidth(columns) && width <= Math.max(columns.length, cells.length),
  )
}

/** The number of cells up to the last column that has a name. */
const requiredWidth = (columns: readonly Column[]): number =>
  columns.findLastIndex(({ isUnnamed }) => !isUnnamed) + 1

function checkWidth(
  { cells, line }: Row,
  columns: readonly Column[],
  layout: Layout,
  source: TableSource,
): void {
  const named = requiredWidth(columns)
  const isLong = cells.slice(columns.length).some((cell) => cell.trim() !== '')
  if (!isLong && (cells.length >= named || source.allowShortRows)) return
  const advice = isLong
    ? `put cells that contain ${JSON.stringify(layout.separator)} in quotation marks, or name another --separator`
    : 'remove the line if it is a note or a total, quote cells that contain line breaks, or add --allow-short-rows'
  const found = `${counted(cells.length, 'cell')}, but the header has ${columns.length}`
  throw new DureError('invalid', `line ${line} of ${source.name} has ${found}: ${advice}`)
}

/** The text of a cell such as `="007"`, which some programs write so that a spreadsheet keeps leading zeros. */
const withoutFormula = (cell: string): string => /^="([^"]*)"$/.exec(cell)?.[1] ?? cell

function toRecord(
  { cells, line }: Row,
  number: number,
  columns: readonly Column[],
  source: TableSource,
): FileRecord {
  // `record` is used to build the key, so it holds each cell as text, whatever the column's type. It has no prototype,
  // because a column may be named `__proto__`.
  const record: Record<string, string> = Object.create(null)
  const members: string[] = []
  for (const [at, { name, type, isUnnamed, keyFields }] of columns.entries()) {
    const cell = source.literalQuotes ? (cells[at] ?? '') : withoutFormula(cells[at] ?? '')
    if (isUnnamed && cell === '') continue
    for (const field of keyFields) record[field] = cell
    try {
      members.push(`${JSON.stringify(name)}:${cellJson(cell, type, source)}`)
    } catch (cause) {
      if (!(cause instanceof DureError)) throw cause
      const where = `line ${line} of ${source.name}, column "${name}"`
      throw new DureError('invalid', `${where}: ${JSON.stringify(cell.slice(0, 60))} ${cause.message}`, {
        cause,
      })
    }
  }
  return { record, json: `{${members.join(',')}}`, number, line }
}
