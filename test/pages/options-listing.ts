import { type Checker, type Symbol as Named, SymbolFlags, type Type } from 'typescript/unstable/sync'
import { readExports } from './public-calls.ts'

/** A table for each exported type of options, from its declaration and its doc comments. */
export function listOptions(root: string): string {
  const tables = readExports(root, ({ entry, name, symbol, checker }) => {
    if (!name.endsWith('Options')) return []
    const rows = rowsOf(checker.getDeclaredTypeOfSymbol(symbol), checker)
    if (rows.length === 0) return []
    const table = ['| Option | Type | Meaning |', '| --- | --- | --- |', ...rows].join('\n')
    return [{ entry, name, text: `### \`${name}\`\n\n${table}` }]
  })
  return [...Map.groupBy(tables, ({ entry }) => entry)]
    .flatMap(([entry, types]) => [
      `## \`${entry}\``,
      ...types.toSorted((a, b) => a.name.localeCompare(b.name)).map(({ text }) => text),
    ])
    .join('\n\n')
}

/** Of a union, such as the ways to name a store, this lists the options of all alternatives. */
function rowsOf(type: Type, checker: Checker): string[] {
  const alternatives = (type.isUnionType() ? type.getTypes() : [type]).map((each) =>
    checker.getPropertiesOfType(each),
  )
  const typed = alternatives.flat().map((option) => ({ option, type: typeOf(option, checker) }))
  // An alternative excludes the options of the others by declaring them as `never`.
  const usable = typed.filter(({ type }) => type !== 'undefined' && type !== 'never')
  return [...Map.groupBy(usable, ({ option }) => option.name).values()].map((declared) => {
    const isRequired =
      declared.filter(({ option }) => !(option.flags & SymbolFlags.Optional)).length === alternatives.length
    return rowOf(declared[0]!.option, declared[0]!.type, isRequired, checker)
  })
}

const typeOf = (option: Named, checker: Checker): string =>
  checker.typeToString(checker.getTypeOfSymbol(option)!).replace(/ \| undefined$/, '')

function rowOf(option: Named, type: string, isRequired: boolean, checker: Checker): string {
  const name = `\`${option.name}\`${isRequired ? ' (required)' : ''}`
  // A cell holds one paragraph. Later ones are examples and details, which an editor shows.
  const [meaning] = option.getDocumentationComment(checker).split('\n\n')
  const cells = [name, `\`${type}\``, meaning!.replaceAll(/\s+/g, ' ')]
  return `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`
}
