/** Lays out text for a terminal of 100 columns, in which a Hangul syllable is two columns wide. */

const COLUMNS = 100
const INDENT = '   '
const QUOTE_INDENT = '     '

export const widthOf = (text: string): number =>
  text.length + (text.match(/\p{Script=Hangul}/gu)?.length ?? 0)

/** Breaks a line at spaces. The first line starts with `prefix`, and the others are indented by `indent`. */
export function wrap(text: string, prefix = INDENT, indent = widthOf(prefix)): string {
  const lines = [prefix]
  for (const word of text.match(/ *\S+/g) ?? []) {
    const line = lines.at(-1)!
    if (widthOf(line + word) <= COLUMNS) lines[lines.length - 1] = line + word
    else lines.push(' '.repeat(indent) + word.trimStart())
  }
  return lines.join('\n').trimEnd()
}

/** Aligns the columns, and draws a rule below the first row. */
export function table(rows: readonly (readonly string[])[]): string {
  const widths = rows[0]!.map((_, column) => Math.max(...rows.map((row) => widthOf(row[column]!))))
  const lineOf = (row: readonly string[]): string =>
    INDENT + row.map((cell, column) => cell + ' '.repeat(widths[column]! - widthOf(cell))).join('   ')
  const rule = widths.map((width) => '-'.repeat(width))
  return rows
    .toSpliced(1, 0, rule)
    .map((row) => lineOf(row).trimEnd())
    .join('\n')
}

export const heading = (number: number, title: string): void =>
  console.log(`\n${wrap(title, `${number}. `)}\n`)

export const say = (paragraph: string, prefix = INDENT): void => console.log(`${wrap(paragraph, prefix)}\n`)

/** Prints the output of another program, below its command if there is one. */
export function quote(output: string, command?: string): void {
  const indented = (line: string): string => wrap(line, QUOTE_INDENT, QUOTE_INDENT.length + 4)
  if (command !== undefined) console.log(indented(`$ ${command}`).replaceAll('\n', ' \\\n'))
  console.log(`${output.trimEnd().split('\n').map(indented).join('\n')}\n`)
}
