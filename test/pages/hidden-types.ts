import { join } from 'node:path'
import {
  API,
  type Checker,
  type Symbol as Named,
  SignatureKind,
  SymbolFlags,
  type Type,
} from 'typescript/sync'
import { entriesOf } from '../support/project/entries.ts'
import { closeCompiler } from '../support/project/read-project.ts'

/**
 * Finds types that the package's exports refer to, but that no entry point exports. A program can receive such a value,
 * but cannot name its type. Each is listed with one of its uses: `LoadWorker of ServiceTest.open`.
 */
export function readHiddenTypes(root: string): string[] {
  const api = new API({ cwd: root })
  try {
    const settings = join(root, 'test/support/project/entries.tsconfig.json')
    const [project] = api.createSnapshot({ openProjects: [settings] }).getProjects()
    const { checker, program } = project!
    const exported = entriesOf(root).flatMap(([, source]) =>
      checker
        .getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(source)!)!)
        .map((each) => (each.flags & SymbolFlags.Alias ? checker.getAliasedSymbol(each) : each)),
    )
    return new HiddenTypes(checker, join(root, 'src/'), exported).read()
  } finally {
    closeCompiler(api)
  }
}

const TYPE = SymbolFlags.Interface | SymbolFlags.Class | SymbolFlags.TypeAlias

class HiddenTypes {
  readonly #checker: Checker
  readonly #sources: string
  readonly #exported: readonly Named[]
  readonly #exportedIds: ReadonlySet<number>
  readonly #seen = new Set<number>()
  /** The first use of each type, by type name. */
  readonly #hidden = new Map<string, string>()

  constructor(checker: Checker, sources: string, exported: readonly Named[]) {
    this.#checker = checker
    this.#sources = sources
    this.#exported = exported
    this.#exportedIds = new Set(exported.map(({ id }) => id))
  }

  read(): string[] {
    for (const symbol of this.#exported) {
      if (symbol.flags & SymbolFlags.Type) {
        this.#visitParts(this.#checker.getDeclaredTypeOfSymbol(symbol), symbol.name)
      } else this.#visit(this.#checker.getTypeOfSymbol(symbol)!, symbol.name)
    }
    return [...this.#hidden].map(([name, place]) => `${name} of ${place}`)
  }

  #visit(type: Type, place: string): void {
    if (this.#seen.has(type.id)) return
    this.#seen.add(type.id)
    const named = [type.getAliasSymbol(), type.getSymbol()].find(
      (symbol) => symbol !== undefined && symbol.flags & TYPE && !symbol.name.startsWith('__'),
    )
    if (named === undefined || !this.#isOurs(named)) return this.#visitParts(type, place)
    if (!this.#exportedIds.has(named.id) && !this.#hidden.has(named.name)) this.#hidden.set(named.name, place)
    if (type.isObjectType() && type.isTypeReference())
      this.#visitAll(this.#checker.getTypeArguments(type), place)
  }

  #visitAll(types: readonly Type[], place: string): void {
    for (const type of types) this.#visit(type, place)
  }

  #visitParts(type: Type, place: string): void {
    if (type.isUnionType() || type.isIntersectionType()) return this.#visitAll(type.getTypes(), place)
    if (!type.isObjectType()) return
    if (type.isTypeReference()) this.#visitAll(this.#checker.getTypeArguments(type), place)
    for (const signature of this.#checker.getSignaturesOfType(type, SignatureKind.Call)) {
      this.#visitAll(this.#checker.getTypeOfSymbol(signature.getParameters()) as readonly Type[], place)
      this.#visit(this.#checker.getReturnTypeOfSignature(signature)!, place)
    }
    const properties = this.#checker
      .getPropertiesOfType(type)
      .filter((property) => this.#isOurs(property) && !/^(#|__)/.test(property.name))
    const types = this.#checker.getTypeOfSymbol(properties)
    for (const [i, { name }] of properties.entries()) if (types[i]) this.#visit(types[i], `${place}.${name}`)
  }

  /** Whether it is declared by Dure, rather than by TypeScript or a dependency. */
  #isOurs({ declarations }: Named): boolean {
    return declarations.some(({ path }) => path.startsWith(this.#sources))
  }
}
