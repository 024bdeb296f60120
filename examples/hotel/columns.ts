const LINE_WIDTH = 100

/** The columns that a string fills in a terminal, where a Hangul syllable fills two. */
export const widthOf = (text: string): number => text.length + (text.match(/[가-힣]/g)?.length ?? 0)

const spaces = (text: string, width: number): string => ' '.repeat(Math.max(0, width - widthOf(text)))
export const alignLeft = (text: string, width: number): string => text + spaces(text, width)
export const alignRight = (text: string, width: number): string => spaces(text, width) + text

/** Breaks a paragraph into lines. The first begins with `label`, and the others are indented as far. */
export function wrap(paragraph: string, label = ''): string {
  const indent = widthOf(label)
  const lines: string[] = []
  // A number stays on the line of its unit.
  for (const word of paragraph.split(/ (?!ms\b)/)) {
    const longer = `${lines.at(-1)} ${word}`
    if (lines.length > 0 && indent + widthOf(longer) <= LINE_WIDTH) lines[lines.length - 1] = longer
    else lines.push(word)
  }
  return label + lines.join(`\n${' '.repeat(indent)}`)
}
