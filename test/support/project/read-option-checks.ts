import { readFileSync } from 'node:fs'
import type { CallExpression, Node, ParameterDeclaration } from 'typescript/ast'
import * as is from 'typescript/ast/is'
import { type Symbol as Named, type Project, SymbolFlags } from 'typescript/sync'
import { withProject, withVirtualProject } from './read-project.ts'

/** One way in which the source reaches `checkNames`, directly or through helpers such as `checkOptionNames`. */
export interface OptionCheck {
  /**
   * What its errors call the object, such as `the options of dure.queue`. `*` stands for a part that varies. If they
   * say only `the options`, the name of the calling function follows.
   */
  readonly label: string
  /** The known names that are not `recent`, sorted. The check refuses an unknown name that resembles one of them. */
  readonly suggested: readonly string[]
  /** The path and line of the outermost call. */
  readonly place: string
}

/** An expression, with the calls that provide the parameters in it. */
interface Value {
  readonly node: Node
  readonly calls: ReadonlyMap<Node, CallExpression>
}

/** Interrupts an evaluation that depends on an argument of `helper`. It is repeated for each call of that function. */
class NeedsCaller extends Error {
  readonly helper: Node

  constructor(helper: Node) {
    super('the value is a parameter')
    this.helper = helper
  }
}

/**
 * Evaluates the arguments of every call of `checkNames` in the package, following constants, spreads and parameters. It
 * throws for a list of names that it cannot follow, so that no call goes unchecked.
 */
export function readOptionChecks(root: string): OptionCheck[] {
  const read = (path: string): string => readFileSync(path, 'utf8')
  return withProject(root, 'tsconfig.build.json', (project) => evaluateChecks(project, root, read))
}

/** As `readOptionChecks`, of files that exist only here: `{ 'src/a.ts': '…' }`. */
export const readVirtualOptionChecks = (files: Readonly<Record<string, string>>): OptionCheck[] =>
  withVirtualProject(files, (project, root) =>
    evaluateChecks(project, root, (path) => files[path.slice(root.length + 1)]!),
  )

function evaluateChecks(
  { program, checker }: Project,
  root: string,
  read: (path: string) => string,
): OptionCheck[] {
  // Each syntax tree and each symbol costs a round trip to the compiler's process.
  const texts = new Map(program.getRootFileNames().map((path) => [path, read(path)]))
  const declarations = new Map<Node, Node | undefined>()
  const callsByHelper = new Map<Node, CallExpression[]>()

  return callsNamed('checkNames').flatMap((call) => evaluate(call, call, new Map()))

  function evaluate(check: CallExpression, outermost: Node, calls: Value['calls']): OptionCheck[] {
    const [what, , names, , recent] = check.arguments.map((node) => ({ node, calls }))
    try {
      const exempt = namesOf(recent)
      const suggested = [...new Set(namesOf(names))].filter((name) => !exempt.includes(name)).sort()
      const text = textOf(what)
      const label = text === 'the options' ? `${text} in ${functionAround(outermost)}` : text
      return [{ label, suggested, place: placeOf(outermost) }]
    } catch (error) {
      if (!(error instanceof NeedsCaller)) throw error
      const { helper } = error
      return callsOf(helper).flatMap((call) => evaluate(check, call, new Map([...calls, [helper, call]])))
    }
  }

  /** The keys of an object, or the strings of an array. For a condition, it returns those of both outcomes. */
  function namesOf(given: Value | undefined): string[] {
    const value = follow(given)
    if (value === undefined) return []
    const { node, calls } = value
    const within = (...nodes: Node[]): string[] => nodes.flatMap((node) => namesOf({ node, calls }))
    if (is.isStringLiteral(node)) return [node.text]
    if (is.isObjectLiteralExpression(node)) return within(...node.properties)
    if (is.isArrayLiteralExpression(node)) return within(...node.elements)
    if (is.isObjectLiteralExpression(node.parent) && nameOf(node) !== undefined) return [nameOf(node)!]
    if (is.isSpreadAssignment(node) || is.isSpreadElement(node)) return within(node.expression)
    if (is.isConditionalExpression(node)) return within(node.whenTrue, node.whenFalse)
    if (is.isBinaryExpression(node) && node.operatorToken.getText() === '&&') return within(node.right)
    if (is.isCallExpression(node) && node.expression.getText() === 'Object.keys')
      return within(...node.arguments)
    // Only its type has the keys of a computed object.
    const type = checker.getTypeAtLocation(given!.node)!
    const keys = checker.isArrayLikeType(type) ? [] : checker.getPropertiesOfType(type)
    if (keys.length === 0) throw unreadable(node)
    return keys.map(({ name }) => name)
  }

  function textOf(given: Value | undefined): string {
    const value = follow(given)
    if (value === undefined) return '*'
    const { node, calls } = value
    if (is.isStringLiteral(node)) return node.text
    if (!is.isTemplateExpression(node)) return '*'
    const spans = node.templateSpans.map(
      (span) => textOf({ node: span.expression, calls }) + span.literal.text,
    )
    return node.head.text + spans.join('')
  }

  /** Returns the expression that a name or a property stands for, or undefined if it is omitted. */
  function follow(value: Value | undefined): Value | undefined {
    if (value === undefined) return undefined
    const { node, calls } = value
    const to = (node: Node | undefined): Value | undefined => node && follow({ node, calls })
    if (is.isAsExpression(node) || is.isSatisfiesExpression(node) || is.isParenthesizedExpression(node))
      return to(node.expression)
    if (is.isIdentifier(node)) return node.text === 'undefined' ? undefined : to(declarationOf(node))
    if (is.isVariableDeclaration(node) && node.initializer !== undefined) return to(node.initializer)
    if (is.isParameterDeclaration(node) && callsOf(node.parent).length > 0)
      return to(argumentOf(node, calls)) ?? to(node.initializer)
    if (is.isBindingElement(node) && node.dotDotDotToken === undefined) {
      const name = (node.propertyName ?? node.name!).getText()
      return propertyOf({ node: node.parent.parent, calls }, name) ?? to(node.initializer)
    }
    return value
  }

  /** If the object is not a literal, this returns the object, which `namesOf` refuses and `textOf` takes as varying. */
  function propertyOf(given: Value, name: string): Value | undefined {
    const value = follow(given)
    if (value === undefined || !is.isObjectLiteralExpression(value.node)) return value
    const { calls } = value
    for (const property of value.node.properties.toReversed()) {
      if (is.isSpreadAssignment(property)) {
        const found = propertyOf({ node: property.expression, calls }, name)
        if (found !== undefined) return found
      } else if (nameOf(property) === name) {
        return follow({
          node: is.isPropertyAssignment(property) ? property.initializer : property.name,
          calls,
        })
      }
    }
    return undefined
  }

  function argumentOf(parameter: ParameterDeclaration, calls: Value['calls']): Node | undefined {
    const helper = parameter.parent as Node & { readonly parameters: readonly Node[] }
    const call = calls.get(helper)
    if (call === undefined) throw new NeedsCaller(helper)
    return call.arguments[helper.parameters.indexOf(parameter)]
  }

  function callsOf(helper: Node): CallExpression[] {
    if (!callsByHelper.has(helper)) {
      const declaration = is.isArrowFunction(helper) ? helper.parent : helper
      const name = nameOf(declaration)
      const isOfHelper = ({ expression }: CallExpression): boolean =>
        declarationsOf(checker.getSymbolAtLocation(expression)).includes(declaration)
      callsByHelper.set(helper, name === undefined ? [] : callsNamed(name).filter(isOfHelper))
    }
    return callsByHelper.get(helper)!
  }

  function callsNamed(name: string): CallExpression[] {
    const found: CallExpression[] = []
    const visit = (node: Node): void => {
      if (is.isCallExpression(node) && nameOf(node.expression) === name) found.push(node)
      node.forEachChild(visit)
    }
    for (const [path, text] of texts)
      if (text.includes(`${name}(`) || text.includes(`${name}<`)) visit(program.getSourceFile(path)!)
    return found
  }

  function declarationOf(identifier: Node): Node {
    if (!declarations.has(identifier)) {
      const symbol = checker.resolveName(nameOf(identifier)!, SymbolFlags.Value, identifier)
      declarations.set(identifier, declarationsOf(symbol)[0])
    }
    const declaration = declarations.get(identifier)
    if (declaration === undefined) throw unreadable(identifier)
    return declaration
  }

  function declarationsOf(symbol: Named | undefined): Node[] {
    const target = symbol && symbol.flags & SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol
    return target?.declarations.map((declaration) => declaration.resolve()!) ?? []
  }

  function placeOf(node: Node): string {
    const tree = node.getSourceFile()
    const { line } = tree.getLineAndCharacterOfPosition(node.getStart(tree))
    return `${tree.fileName.slice(root.length + 1)}:${line + 1}`
  }

  function unreadable(node: Node): Error {
    return new Error(
      `${placeOf(node)} provides option names in a form that cannot be read: use literals, constants and spreads`,
    )
  }
}

/** The text of an identifier, or the name of a declaration or a property. */
function nameOf(node: Node): string | undefined {
  const { name = node } = node as { readonly name?: Node }
  return is.isIdentifier(name) || is.isPrivateIdentifier(name) || is.isStringLiteral(name)
    ? name.text
    : undefined
}

function functionAround(node: Node): string {
  if (is.isSourceFile(node)) return 'a module'
  const isFunction = is.isFunctionDeclaration(node) || is.isMethodDeclaration(node)
  if (isFunction || is.isClassDeclaration(node)) return nameOf(node)!
  return functionAround(node.parent)
}
