import { splitDefault } from '../support/project/defaults.ts'
import { markdownTable, membersOf } from '../support/project/members.ts'
import { readExports } from '../support/project/public-calls.ts'

/** A table for each exported type of options, from its declaration and its doc comments. */
export function listOptions(root: string): string {
  const tables = readExports(root, ({ entry, name, symbol, checker }) => {
    if (!name.endsWith('Options')) return []
    const rows = membersOf(symbol, checker).map((option) => {
      const { defaultValue, meaning } = splitDefault(option.meaning)
      const label = `\`${option.name}\`${option.isRequired ? ' (required)' : ''}`
      return [label, `\`${option.type}\``, defaultValue, meaning]
    })
    if (rows.length === 0) return []
    const table = markdownTable(['Option', 'Type', 'Default', 'Meaning'], rows)
    return [{ entry, name, text: `### \`${name}\`\n\n${table}` }]
  })
  return [...Map.groupBy(tables, ({ entry }) => entry)]
    .flatMap(([entry, types]) => [
      `## \`${entry}\``,
      ...types.toSorted((a, b) => a.name.localeCompare(b.name)).map(({ text }) => text),
    ])
    .join('\n\n')
}
