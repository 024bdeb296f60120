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
} from 'typescript/sync'
import { closeCompiler } from './read-project.ts'

/**
 * Lists every name that a program can use: the exports of the package's entry points and, recursively, their methods,
 * properties, options and literal values. `(1)` stands for the first argument, and `()` for the return value.
 *
 * ```ts
 * using reader = new NameReader(root, join(root, 'entries.json'))
 * reader.read() // ['dure: Dure', …, 'Keyspace.commit(1).operations.key', …, "Outcome 'failed'", …]
 * ```
 *
 * `settings` is a tsconfig.json that includes the entries. What is below an exported type is listed under its name alone; with
 * `named`, under the names of these types alone: an earlier release exported fewer of them. With `wanted`, paths that lead to
 * none of these names are not followed, because the number of paths grows exponentially.
 */
export class NameReader implements Disposable {
  readonly #root: string
  readonly #api: API
  readonly #project: Project
  readonly #queries: Queries

  constructor(root: string, settings: string) {
    this.#root = root
    this.#api = new API({ cwd: root })
    this.#project = this.#api.createSnapshot({ openProjects: [settings] }).getProjects()[0]!
    this.#queries = queriesOf(this.#project.checker, join(root, 'src/'))
  }

  read(named?: ReadonlySet<string>, wanted?: readonly string[]): string[] {
    const paths = wanted?.flatMap((name) =>
      [...name.matchAll(/[.( ]/g)].map(({ index }) => name.slice(0, index)),
    )
    return new Names(this.#project, this.#queries, paths && new Set(paths)).read(entriesOf(this.#root), named)
  }

  [Symbol.dispose](): void {
    closeCompiler(this.#api)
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
  readonly #queries: Queries
  readonly #checker: Checker
  readonly #names = new Set<string>()
  /** What a program can import, by the id of its symbol. */
  readonly #exported = new Map<number, string>()
  /** Named unions, such as `Outcome`. Their members are listed only under that name. */
  readonly #namedChoices = new Set<string>()

  readonly #paths: ReadonlySet<string> | undefined

  constructor(project: Project, queries: Queries, paths: ReadonlySet<string> | undefined) {
    this.#paths = paths
    this.#queries = queries
    this.#project = project
    this.#checker = project.checker
  }

  read(
    entries: readonly (readonly [specifier: string, file: string])[],
    named?: ReadonlySet<string>,
  ): string[] {
    const { choicesOf, declaredTypeOf, targetOf } = this.#queries
    const roots = entries.flatMap(([specifier, file]) => {
      const module = this.#checker.getSymbolAtLocation(this.#project.program.getSourceFile(file)!)!
      return this.#checker.getExportsOfModule(module).map((exported) => {
        this.#names.add(`${specifier}: ${exported.name}`)
        return targetOf(exported)
      })
    })
    const withName = roots.filter(({ name }) => named?.has(name) ?? true)
    for (const { id, name } of withName) this.#exported.set(id, name)
    for (const root of withName) {
      const choices = root.flags & SymbolFlags.TypeAlias && choicesOf(declaredTypeOf(root))
      if (choices) this.#namedChoices.add(choices.join())
    }
    for (const root of roots) {
      if (root.flags & SymbolFlags.Type) this.#visit(declaredTypeOf(root), root.name, [])
      if (root.flags & SymbolFlags.Value) this.#visit(this.#checker.getTypeOfSymbol(root)!, root.name, [])
    }
    return [...this.#names].sort()
  }

  /** A type that cannot be imported is named by the path that reaches it, because its own name may change. */
  #visit(type: Type, place: string, within: readonly number[]): void {
    if (this.#paths?.has(place) === false) return
    const { argumentsOf, choicesOf, isOurs, partsOf, propertiesOf, signaturesOf } = this.#queries
    const symbol = type.getAliasSymbol() ?? type.getSymbol()
    const isElsewhere = symbol !== undefined && this.#exported.has(symbol.id) && within.length > 0
    if (isElsewhere || within.includes(type.id) || isInternal(type)) return
    const inside = [...within, type.id]
    const choices = choicesOf(type)
    if (choices.length > 0 && (within.length === 0 || !this.#namedChoices.has(choices.join())))
      for (const choice of choices) this.#names.add(`${place} '${choice}'`)
    if (type.isUnionType() || type.isIntersectionType()) {
      for (const part of partsOf(type)) if (!part.isStringLiteralType()) this.#visit(part, place, inside)
      return
    }
    if (!type.isObjectType()) return
    // The type argument of an array or a promise. For Dure's own types, their members already show it.
    if (type.isTypeReference() && !(symbol !== undefined && isOurs(symbol))) {
      for (const argument of argumentsOf(type)) this.#visit(argument, place, inside)
    }
    for (const { parameters, returned } of signaturesOf(type)) {
      for (const [i, parameter] of parameters.entries()) this.#visit(parameter, `${place}(${i + 1})`, inside)
      this.#visit(returned, `${place}()`, inside)
    }
    for (const [name, found] of propertiesOf(type)) {
      if (signaturesOf(found).some(({ parameters }) => parameters.some(isInternal))) continue
      this.#names.add(`${place}.${name}`)
      this.#visit(found, `${place}.${name}`, inside)
    }
  }
}

type Queries = ReturnType<typeof queriesOf>

/** Each query is a round trip to the compiler's process, and many paths and releases reach the same type, so the results are cached. */
function queriesOf(checker: Checker, sources: string) {
  /** Whether it is declared by Dure, rather than by TypeScript or a dependency. */
  const isOurs = (symbol: Named): boolean => symbol.declarations.some(({ path }) => path.startsWith(sources))
  const partsOf = cached((type: Type) =>
    type.isUnionType() || type.isIntersectionType() ? type.getTypes() : [],
  )
  return {
    isOurs,
    partsOf,
    targetOf: cached((symbol: Named) =>
      symbol.flags & SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol,
    ),
    declaredTypeOf: cached((symbol: Named) => checker.getDeclaredTypeOfSymbol(symbol)),
    /** The string literals of a union type. */
    choicesOf: (type: Type): string[] =>
      (type.isUnionType() ? partsOf(type) : [type])
        .flatMap((part) => (part.isStringLiteralType() ? [part.value] : []))
        .sort(),
    argumentsOf: cached((type: Type) =>
      type.isObjectType() && type.isTypeReference() ? checker.getTypeArguments(type) : [],
    ),
    signaturesOf: cached((type: Type) =>
      (type.isObjectType() ? [SignatureKind.Call, SignatureKind.Construct] : [])
        .flatMap((kind) => checker.getSignaturesOfType(type, kind))
        .map((signature) => ({
          parameters: checker.getTypeOfSymbol(signature.getParameters()) as readonly Type[],
          returned: checker.getReturnTypeOfSignature(signature)!,
        })),
    ),
    propertiesOf: cached((type: Type) => {
      const properties = checker
        .getPropertiesOfType(type)
        .filter((property) => isOurs(property) && !/^(#|__)/.test(property.name))
      const types = checker.getTypeOfSymbol(properties)
      return properties.map(({ name }, i) => [name, types[i]!] as const)
    }),
  }
}

function cached<Key extends { readonly id: number }, Result>(
  query: (key: Key) => Result,
): (key: Key) => Result {
  const results = new Map<number, Result>()
  return (key) => {
    if (!results.has(key.id)) results.set(key.id, query(key))
    return results.get(key.id)!
  }
}

const isInternal = (type: Type): boolean => internals.has(type.getSymbol()?.name ?? '')
