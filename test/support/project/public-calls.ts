import { join } from 'node:path'
import { API, type Checker, type Symbol as Named, SignatureKind, SymbolFlags } from 'typescript/sync'
import { entriesOf } from './entries.ts'
import { closeCompiler } from './read-project.ts'

/** A public function or method, such as `open` or `Keyspace.get` in `dure`. */
export interface PublicCall {
  readonly entry: string
  /** The class or interface that declares it. */
  readonly type?: string
  readonly name: string
}

interface Export {
  readonly entry: string
  readonly name: string
  readonly symbol: Named
  readonly checker: Checker
}

/** Calls `read` for everything that the package exports. The symbols are valid only during that call. */
export function readExports<Item>(root: string, read: (exported: Export) => readonly Item[]): Item[] {
  const api = new API({ cwd: root })
  try {
    const settings = join(root, 'test/support/project/entries.tsconfig.json')
    const [project] = api.createSnapshot({ openProjects: [settings] }).getProjects()
    const { checker, program } = project!
    return entriesOf(root).flatMap(([entry, source]) => {
      const module = checker.getSymbolAtLocation(program.getSourceFile(source)!)!
      return checker.getExportsOfModule(module).flatMap((exported) => {
        const symbol = exported.flags & SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported
        return read({ entry, name: exported.name, symbol, checker })
      })
    })
  } finally {
    closeCompiler(api)
  }
}

/** Every function that the package exports, and every method of its classes and interfaces. */
export const readPublicCalls = (root: string): PublicCall[] =>
  readExports<PublicCall>(root, ({ entry, name, symbol, checker }) => {
    const methods = methodsOf(symbol).map((method) => ({ entry, type: name, name: method }))
    return isFunction(symbol, checker) ? [{ entry, name }, ...methods] : methods
  })

function isFunction(symbol: Named, checker: Checker): boolean {
  if (!(symbol.flags & SymbolFlags.Value)) return false
  const type = checker.getTypeOfSymbol(symbol)
  return type?.isObjectType() === true && checker.getSignaturesOfType(type, SignatureKind.Call).length > 0
}

/** The type's own methods, excluding inherited and private ones, and those that only the language calls. */
function methodsOf(symbol: Named): string[] {
  if (!(symbol.flags & (SymbolFlags.Class | SymbolFlags.Interface))) return []
  return [...symbol.getMembers().values()]
    .filter(({ flags, name }) => flags & SymbolFlags.Method && /^[a-z]/i.test(name))
    .map(({ name }) => name)
}
