import { isIdentifier, isMethodDeclaration, isMethodSignatureDeclaration } from 'typescript/ast'
import { type Checker, type Symbol as Named, SymbolFlags } from 'typescript/sync'

/** A public property or method of a type. */
export interface Member {
  readonly name: string
  readonly type: string
  readonly isRequired: boolean
  /** The parameters of a method, such as `id, options?`. */
  readonly parameters?: string | undefined
  /** The doc comment on one line, without its examples. */
  readonly meaning: string
}

/** Of a union, such as the ways to name a store, this returns the members of all alternatives. */
export function membersOf(symbol: Named, checker: Checker): Member[] {
  const declaredType = checker.getDeclaredTypeOfSymbol(symbol)
  const alternatives = declaredType.isUnionType() ? declaredType.getTypes() : [declaredType]
  const usable = alternatives
    .flatMap((each) => checker.getPropertiesOfType(each))
    // The compiler's names of private members and of symbols start with an underscore or a hash.
    .filter(({ name }) => /^[a-z]/i.test(name))
    .map((member) => ({ member, type: typeOf(member, checker) }))
    // An alternative excludes the options of the others by declaring them as `never`.
    .filter(({ type }) => type !== 'undefined' && type !== 'never')
    .toSorted((a, b) => compareDeclarations(a.member, b.member, symbol))
  return [...Map.groupBy(usable, ({ member }) => member.name)].map(([name, declared]) => {
    const { member, type } = declared[0]!
    const required = declared.filter(({ member }) => !(member.flags & SymbolFlags.Optional))
    return {
      name,
      type,
      isRequired: required.length === alternatives.length,
      parameters: parametersOf(member),
      meaning: proseOf(member.getDocumentationComment(checker)),
    }
  })
}

/**
 * Source order, starting with the file of the type itself. The compiler's own order of a mapped type can change with the
 * length of a comment.
 */
function compareDeclarations(first: Named, second: Named, owner: Named): number {
  const fileOf = ({ declarations: [declaration] }: Named): string =>
    declaration === undefined || declaration.path === owner.declarations[0]?.path ? '' : declaration.path
  const indexOf = ({ declarations }: Named): number => declarations[0]?.index ?? 0
  return fileOf(first).localeCompare(fileOf(second), 'en') || indexOf(first) - indexOf(second)
}

function typeOf(member: Named, checker: Checker): string {
  return checker.typeToString(checker.getTypeOfSymbol(member)!).replace(/ \| undefined$/, '')
}

const proseOf = (comment: string): string =>
  comment
    .replaceAll(/```.*?```/gs, '')
    .replaceAll(/\s+/g, ' ')
    .trim()

function parametersOf(member: Named): string | undefined {
  const method = member.flags & SymbolFlags.Method ? member.declarations[0]?.resolve() : undefined
  if (method === undefined || !(isMethodDeclaration(method) || isMethodSignatureDeclaration(method)))
    return undefined
  return Array.from(method.parameters, ({ name, dotDotDotToken, questionToken, initializer }) => {
    // A destructured parameter has no name, and `given` is what some methods call their unchecked options.
    const label = isIdentifier(name) && name.text !== 'given' ? name.text : 'options'
    return `${dotDotDotToken ? '...' : ''}${label}${questionToken || initializer ? '?' : ''}`
  }).join(', ')
}

export const markdownTable = (titles: readonly string[], rows: readonly (readonly string[])[]): string =>
  [titles, titles.map(() => '---'), ...rows]
    .map((cells) => `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`)
    .join('\n')
