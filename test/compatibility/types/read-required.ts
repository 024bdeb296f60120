import { join } from 'node:path'
import {
  API,
  type Checker,
  type Symbol as Named,
  SignatureKind,
  SymbolFlags,
  type Type,
} from 'typescript/sync'
import { entriesOf } from '../../support/project/read-names.ts'
import { closeCompiler } from '../../support/project/read-project.ts'

/** The sorted names of the required members of each object type, by the path that reaches the type. */
export type RequiredMembers = Record<string, string[]>

/**
 * Lists the members that a program must provide to construct each public object type: the exported types, and the types of
 * their properties and results. A class has no entry, because a program cannot imitate its private fields.
 *
 * ```ts
 * readRequired(root, join(root, 'entries.json')) // { JobTicket: ['id', 'token'], 'Saga.work()': ['close'], … }
 * ```
 *
 * `settings` is a tsconfig.json that includes the entries.
 */
export function readRequired(root: string, settings: string): RequiredMembers {
  const api = new API({ cwd: root })
  try {
    const [project] = api.createSnapshot({ openProjects: [settings] }).getProjects()
    const { checker, program } = project!
    const exported = entriesOf(root).flatMap(([, source]) =>
      checker
        .getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(source)!)!)
        .map((each) => (each.flags & SymbolFlags.Alias ? checker.getAliasedSymbol(each) : each)),
    )
    return new RequiredReader(checker, join(root, 'src/'), exported).read()
  } finally {
    closeCompiler(api)
  }
}

/** The number of paths grows exponentially. Five steps reach a property in a method's `Promise<Item[]>`. */
const STEPS_MAX = 5
/** The types whose type argument is what a program handles. */
const CONTAINERS = new Set(['Array', 'AsyncIterable', 'Promise', 'ReadonlyArray'])

class RequiredReader {
  readonly #checker: Checker
  readonly #sources: string
  readonly #exported: ReadonlyMap<number, Named>
  readonly #required = new Map<string, Set<string>>()

  constructor(checker: Checker, sources: string, exported: readonly Named[]) {
    this.#checker = checker
    this.#sources = sources
    this.#exported = new Map(exported.map((symbol) => [symbol.id, symbol]))
  }

  read(): RequiredMembers {
    for (const symbol of this.#exported.values()) {
      const isType = symbol.flags & SymbolFlags.Type
      const type = isType
        ? this.#checker.getDeclaredTypeOfSymbol(symbol)
        : this.#checker.getTypeOfSymbol(symbol)!
      this.#visit(type, symbol.name, 0)
    }
    const paths = [...this.#required.keys()].sort()
    return Object.fromEntries(paths.map((path) => [path, [...this.#required.get(path)!].sort()]))
  }

  #visit(type: Type, path: string, steps: number): void {
    if (steps > STEPS_MAX) return
    if (type.isUnionType()) return this.#visitAll(type.getTypes(), path, steps)
    if (!type.isObjectType() && !type.isIntersectionType()) return
    const symbol = type.getSymbol()
    if (type.isObjectType() && type.isTypeReference() && CONTAINERS.has(symbol?.name ?? ''))
      return this.#visitAll(this.#checker.getTypeArguments(type).slice(0, 1), path, steps + 1)
    for (const signature of this.#checker.getSignaturesOfType(type, SignatureKind.Call))
      this.#visit(this.#checker.getReturnTypeOfSignature(signature)!, `${path}()`, steps + 1)

    const members = this.#checker.getPropertiesOfType(type).filter((member) => this.#isPublic(member))
    const isClass = symbol !== undefined && (symbol.flags & SymbolFlags.Class) !== 0
    if (!isClass && members.length > 0) {
      const required = members.filter(({ flags }) => !(flags & SymbolFlags.Optional)).map(({ name }) => name)
      this.#required.set(path, new Set([...(this.#required.get(path) ?? []), ...required]))
    }
    // What lies below an exported type is listed under that type's name.
    if (steps > 0 && (isClass || (symbol !== undefined && this.#exported.has(symbol.id)))) return
    for (const [i, member] of this.#checker.getTypeOfSymbol(members).entries())
      this.#visit(member!, `${path}.${members[i]!.name}`, steps + 1)
  }

  #visitAll(types: readonly Type[], path: string, steps: number): void {
    for (const type of types) this.#visit(type, path, steps)
  }

  /** Whether Dure declares the member, and a program can name it. */
  #isPublic({ name, declarations }: Named): boolean {
    return !/^(__|#)/.test(name) && declarations.some(({ path }) => path.startsWith(this.#sources))
  }
}
