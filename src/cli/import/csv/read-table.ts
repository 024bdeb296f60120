import { DureError } from '../../../foundation/errors.ts'
import { peek } from '../peek.ts'
import type { FileRecord } from '../read-records.ts'
import { cellJson } from './cell-types.ts'
import { columnName, findLayout, type Layout } from './find-layout.ts'
import { type Row, readRows } from './read-rows.ts'
import type { CellType, TableSource } from './table-options.ts'

interface Column {
  readonly name: string
  readonly type: CellType
  /** The header cell is empty. Such a column is often only a trailing separator, so its empty cells are left out. */
  readonly isUnnamed: boolean
}

/** The header must be within this many bytes. */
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
    warn(
      `skipped ${titleRows} ${titleRows === 1 ? 'row' : 'rows'} above the header, which is on line ${headerLine}`,
    )
  const columns = columnsOf(header, source)
  const unnamed = new Set(columns.filter(({ isUnnamed }) => isUnnamed))
  const repeats = { count: 0, firstLine: 0 }
  let number = 0
  for await (const row of readRows(all, name, layout)) {
    if (row.line <= headerLine) continue
    if (header.every((cell, at) => cell.trim() === row.cells[at]?.trim())) {
      if (repeats.count++ === 0) repeats.firstLine = row.line
      continue
    }
    checkWidth(row, columns, layout, source)
    for (const column of unnamed) {
      const at = columns.indexOf(column)
      if (!row.cells[at]) continue
      warn(`column ${at + 1} has no name in the header, so it is imported as "${column.name}"`)
      unnamed.delete(column)
    }
    yield toRecord(row, ++number, columns, { ...source, separator: layout.separator })
  }
  if (repeats.count > 0)
    warn(`skipped rows that repeat the header: ${repeats.count}, from line ${repeats.firstLine}`)
}

/** Gives every column a distinct name, and checks the columns that the flags name. */
function columnsOf(
  header: readonly string[],
  { name: file, keyFields = [], types, warn }: TableSource,
): Column[] {
  const names = header.map(columnName)
  const typeOf = new Map([...(types ?? [])].map(([name, type]) => [columnName(name), type]))
  const taken = new Set(names)
  const columns = names.map((written, at): Column => {
    const first = names.indexOf(written)
    const isUnnamed = written === ''
    if (!isUnnamed && first === at) return { name: written, type: typeOf.get(written) ?? 'string', isUnnamed }
    const duplicate = `columns ${first + 1} and ${at + 1} of ${file} are both named "${written}"`
    if (!isUnnamed && keyFields.includes(written)) {
      const advice = 'rename one in the file, or give new names with --columns and --header-line'
      throw new DureError('invalid', `${duplicate}, so --key is ambiguous: ${advice}`)
    }
    let suffix = isUnnamed ? at + 1 : 2
    while (taken.has(`${written || 'column'}_${suffix}`)) suffix++
    const name = `${written || 'column'}_${suffix}`
    taken.add(name)
    if (!isUnnamed) warn(`${duplicate}, so column ${at + 1} is imported as "${name}"`)
    return { name, type: typeOf.get(name) ?? 'string', isUnnamed }
  })
  const unknown = [...typeOf.keys()].find((name) => !taken.has(name))
  if (unknown === undefined) return columns
  const found = columns.map(({ name }) => JSON.stringify(name)).join(', ')
  throw new DureError('invalid', `--types names the column "${unknown}", but ${file} has ${found}`)
}

function checkWidth(
  { cells, line }: Row,
  columns: readonly Column[],
  layout: Layout,
  source: TableSource,
): void {
  const named = columns.findLastIndex(({ isUnnamed }) => !isUnnamed) + 1
  const isLong = cells.slice(columns.length).some((cell) => cell.trim() !== '')
  if (!isLong && (cells.length >= named || source.allowShortRows)) return
  const advice = isLong
    ? `put cells that contain ${JSON.stringify(layout.separator)} in quotation marks, or name another --separator`
    : 'remove the line if it is a note or a total, quote cells that contain line breaks, or add --allow-short-rows'
  const found = `${cells.length} ${cells.length === 1 ? 'cell' : 'cells'}, but the header has ${columns.length}`
  throw new DureError('invalid', `line ${line} of ${source.name} has ${found}: ${advice}`)
}

function toRecord(
  { cells, line }: Row,
  number: number,
  columns: readonly Column[],
  source: TableSource,
): FileRecord {
  // The key is built from the text of the cells, whatever their type. A column may be named `__proto__`.
  const record: Record<string, string> = Object.create(null)
  const members: string[] = []
  for (const [at, { name, type, isUnnamed }] of columns.entries()) {
    const cell = cells[at] ?? ''
    if (isUnnamed && cell === '') continue
    record[name] = cell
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
