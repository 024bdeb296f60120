const LINE_WIDTH = 100

export type Cell = string | number

/** The width in terminal columns. A Hangul syllable takes two. */
export const widthOf = (text: string): number => text.replaceAll(/[가-힣]/g, '..').length

export const padding = (text: string, width: number): string => ' '.repeat(width - widthOf(text))

/** Breaks a paragraph at spaces. Its first line starts with `prefix`, and the others are indented as far. */
export function wrap(prefix: string, paragraph: string): string {
  const indent = widthOf(prefix)
  const lines: string[] = []
  for (const word of paragraph.split(' ')) {
    const longer = `${lines.at(-1)} ${word}`
    if (lines.length > 0 && indent + widthOf(longer) <= LINE_WIDTH) lines[lines.length - 1] = longer
    else lines.push(word)
  }
  return prefix + lines.join(`\n${' '.repeat(indent)}`)
}

/** Returns the lines of a table. Columns of numbers are aligned on the right. */
export function table(titles: readonly string[], rows: readonly (readonly Cell[])[]): string[] {
  const widths = titles.map((title, i) =>
    Math.max(widthOf(title), ...rows.map((row) => widthOf(`${row[i]}`))),
  )
  const align = (cell: Cell, i: number): string => {
    const spaces = padding(`${cell}`, widths[i]!)
    return typeof rows[0]?.[i] === 'number' ? spaces + cell : cell + spaces
  }
  const rule = widths.map((width) => '-'.repeat(width))
  return [titles, rule, ...rows].map((row) => row.map(align).join('   ').trimEnd())
}
