/** Lays out headings, paragraphs and tables for a terminal of 100 columns. */
const COLUMNS = 100
const INDENT = '   '

/** A Hangul syllable is two columns wide. */
export const widthOf = (text: string): number => text.length + (text.match(/[가-힣]/g)?.length ?? 0)

export const heading = (text: string): string => `\n${text}\n${'─'.repeat(widthOf(text))}`

export function paragraph(text: string): string {
  const lines: string[] = []
  // A number stays on one line with its unit.
  for (const word of text.split(/ (?!ms\b)/)) {
    const last = lines.at(-1)
    if (last !== undefined && widthOf(`${last} ${word}`) <= COLUMNS) lines[lines.length - 1] += ` ${word}`
    else lines.push(INDENT + word)
  }
  return lines.join('\n')
}

/** A column whose cells all start with a digit is aligned to the right. */
export function table(
  header: readonly string[],
  rows: readonly (readonly (string | number)[])[],
  legend: readonly string[],
): string {
  const columns = header.map((title, i) => {
    const cells = rows.map((row) => String(row[i]))
    const width = Math.max(...[title, ...cells].map(widthOf))
    const isNumeric = cells.every((cell) => /^\d/.test(cell))
    return [title, '-'.repeat(width), ...cells].map((cell) => {
      const padding = ' '.repeat(width - widthOf(cell))
      return isNumeric ? padding + cell : cell + padding
    })
  })
  const lines = columns[0]!.map((_, i) => INDENT + columns.map((column) => column[i]).join('   '))
  return [...lines.map((line) => line.trimEnd()), '', ...legend.map(paragraph)].join('\n')
}
