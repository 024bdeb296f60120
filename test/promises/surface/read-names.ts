import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import {
  API,
  type Checker,
  type Symbol as Named,
  type Project,
  SignatureKind,
  SymbolFlags,
  type Type,
} from 'typescript/unstable/sync'
import { closeCompiler } from '../../tidy/read-project.ts'

/**
 * Lists every name that a program can use: the exports of the package's entry points and, recursively, their methods,
 * properties, options and literal values. `(1)` stands for the first argument, and `()` for the return value.
 *
 * ```ts
 * readNames(root, join(root, 'entries.json')) // ['dure: Dure', …, 'Keyspace.commit(1).operations.key', …, "Outcome 'failed'", …]
 * ```
 *
 * `settings` is a tsconfig.json that includes the entries. What is below an exported type is listed under its name alone; with
 * `named`, under the names of these types alone: an earlier release exported fewer of them. With `wanted`, paths that lead to
 * none of these names are not followed, because the number of paths grows exponentially.
 */
export function readNames(
  root: string,
  settings: string,
  named?: ReadonlySet<string>,
  wanted?: readonly string[],
): string[] {
  const paths = wanted?.flatMap((name) =>
    [...name.matchAll(/[.( ]/g)].map(({ index }) => name.slice(0, index)),
  )
  const api = new API({ cwd: root })
  try {
    const [project] = api.updateSnapshot({ openProjects: [settings] }).getProjects()
    return new Names(project!, join(root, 'src/'), paths && new Set(paths)).read(entriesOf(root), named)
  } finally {
    closeCompiler(api)
  }
}

/** From the `exports` of package.json: each import specifier and its source file. */
export function entriesOf(root: string): [specifier: string, file: string][] {
  const { exports } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
  return Object.entries<{ default?: string }>(exports).flatMap(([path, { default: built }]) =>
    built === undefined
      ? []
      : [[path.replace('.', 'dure'), join(root, built.replace('dist', 'src').replace(/js$/, 'ts'))]],
  )
}

/** Internal types of exported classes. A method that takes one is not public API. */
const internals = new Set(['ByteSlab', 'Incarnation', 'IsolationArrays', 'PreparedPart', 'SimulationEvent'])

class Names {
  readonly #project: Project
  readonly #sources: string
  readonly #checker: Checker
  readonly #names = new Set<string>()
  /** What a program can import, by the id of its symbol. */
  readonly #exported = new Map<number, string>()
  /** Named unions, such as `Outcome`. Their members are listed only under that name. */
  readonly #namedChoices = new Set<string>()

  readonly #paths: ReadonlySet<string> | undefined

  constructor(project: Project, sources: string, paths: ReadonlySet<string> | undefined) {
    this.#paths = paths
    this.#sources = sources
    this.#project = project
    this.#checker = project.checker
  }

  read(
    entries: readonly (readonly [specifier: string, file: string])[],
    named?: ReadonlySet<string>,
  ): string[] {
    const roots = entries.flatMap(([specifier, file]) => {
      const module = this.#checker.getSymbolAtLocation(this.#project.program.getSourceFile(file)!)!
      return this.#checker.getExportsOfModule(module).map((exported) => {
        this.#names.add(`${specifier}: ${exported.name}`)
        return exported.flags & SymbolFlags.Alias ? this.#checker.getAliasedSymbol(exported) : exported
      })
    })
    const withName = roots.filter(({ name }) => named?.has(name) ?? true)
    for (const { id, name } of withName) this.#exported.set(id, name)
    for (const root of withName) {
      const choices =
        root.flags & SymbolFlags.TypeAlias && choicesOf(this.#checker.getDeclaredTypeOfSymbol(root))
      if (choices) this.#namedChoices.add(choices.join())
    }
    for (const root of roots) {
      if (root.flags & SymbolFlags.Type)
        this.#visit(this.#checker.getDeclaredTypeOfSymbol(root), root.name, [])
      if (root.flags & SymbolFlags.Value) this.#visit(this.#checker.getTypeOfSymbol(root)!, root.name, [])
    }
    return [...this.#names].sort()
  }

  /** A type that cannot be imported is named by the path that reaches it, because its own name may change. */
  #visit(type: Type, place: string, within: readonly number[]): void {
    if (this.#paths?.has(place) === false) return
    const symbol = type.getAliasSymbol() ?? type.getSymbol()
    const isElsewhere = symbol !== undefined && this.#exported.has(symbol.id) && within.length > 0
    if (isElsewhere || within.includes(type.id) || isInternal(type)) return
    const inside = [...within, type.id]
    const choices = choicesOf(type)
    if (choices.length > 0 && (within.length === 0 || !this.#namedChoices.has(choices.join())))
      for (const choice of choices) this.#names.add(`${place} '${choice}'`)
    if (type.isUnionType() || type.isIntersectionType()) {
      for (const part of type.getTypes()) if (!part.isStringLiteralType()) this.#visit(part, place, inside)
      return
    }
    if (!type.isObjectType()) return
    // The type argument of an array or a promise. For Dure's own types, their members already show it.
    if (type.isTypeReference() && !(symbol !== undefined && this.#isOurs(symbol))) {
      for (const argument of this.#checker.getTypeArguments(type)) this.#visit(argument, place, inside)
    }
    for (const { parameters, returned } of this.#signatures(type)) {
      for (const [i, parameter] of parameters.entries()) this.#visit(parameter, `${place}(${i + 1})`, inside)
      this.#visit(returned, `${place}()`, inside)
    }
    const properties = this.#checker
      .getPropertiesOfType(type)
      .filter((property) => this.#isOurs(property) && !property.name.startsWith('__'))
    const types = this.#checker.getTypeOfSymbol(properties)
    for (const [i, { name }] of properties.entries()) {
      const found = types[i]!
      if (this.#signatures(found).some(({ parameters }) => parameters.some(isInternal))) continue
      this.#names.add(`${place}.${name}`)
      this.#visit(found, `${place}.${name}`, inside)
    }
  }

  #signatures(type: Type): { readonly parameters: readonly Type[]; readonly returned: Type }[] {
    if (!type.isObjectType()) return []
    return [SignatureKind.Call, SignatureKind.Construct]
      .flatMap((kind) => this.#checker.getSignaturesOfType(type, kind))
      .map((signature) => ({
        parameters: this.#checker.getTypeOfSymbol(signature.getParameters()) as readonly Type[],
        returned: this.#checker.getReturnTypeOfSignature(signature)!,
      }))
  }

  /** Whether it is declared by Dure, rather than by TypeScript or a dependency. */
  #isOurs(symbol: Named): boolean {
    return symbol.declarations.some(({ path }) => path.startsWith(this.#sources))
  }
}

/** The string literals of a union type. */
const choicesOf = (type: Type): string[] =>
  (type.isUnionType() ? type.getTypes() : [type])
    .flatMap((part) => (part.isStringLiteralType() ? [part.value] : []))
    .sort()

const isInternal = (type: Type): boolean => internals.has(type.getSymbol()?.name ?? '')
