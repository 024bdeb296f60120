/** One case of a golden file: comments, a command with its input, `----`, the expected output, a blank line. */
export interface DataDrivenCase {
  readonly comment: string
  readonly command: string
  /** The options on the test case's command line, written as `name=value` or `name=(a, b)`. */
  readonly options: ReadonlyMap<string, readonly string[]>
  /** The arguments on the test case's command line that are not `name=value` options. */
  readonly words: readonly string[]
  /** The first line, verbatim. */
  readonly line: string
  /** The test case's input: the lines between its command line and the `----` separator. */
  readonly input: readonly string[]
  readonly expected: string
  readonly lineNumber: number
}

export function parseDataDriven(content: string): readonly DataDrivenCase[] {
  const lines = content.split('\n')
  const cases: DataDrivenCase[] = []
  for (let at = 0; at < lines.length;) {
    let comment = ''
    while (at < lines.length && (lines[at] === '' || lines[at]!.startsWith('#')))
      comment += `${lines[at++]}\n`
    if (at >= lines.length) break
    const lineNumber = at + 1
    const line = lines[at++]!
    const input: string[] = []
    while (lines[at] !== '----') {
      if (at >= lines.length)
        throw new Error(`line ${lineNumber}: the command "${line}" has no ---- after it`)
      input.push(lines[at++]!)
    }
    at++
    let expected = ''
    while (at < lines.length && lines[at] !== '') {
      // Skip `#` comment lines, which are not part of the expected output.
      if (!lines[at]!.startsWith('#')) expected += `${lines[at]}\n`
      at++
    }
    const options = new Map<string, readonly string[]>()
    for (const [, name, value] of line.matchAll(/(\S+?)=(\([^)]*\)|\S+)/g)) {
      const inner = value!.startsWith('(') ? value!.slice(1, -1).split(',') : [value!]
      options.set(
        name!,
        inner.map((item) => item.trim()).filter((item) => item !== ''),
      )
    }
    const words = line
      .replaceAll(/\S+=(\([^)]*\)|\S+)/g, '')
      .split(/\s+/)
      .filter((word) => word !== '')
    cases.push({ comment, command: words.shift()!, options, words, line, input, expected, lineNumber })
  }
  return cases
}
