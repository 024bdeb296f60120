// Removes the declarations that no entry reaches. tsc declares every export of every module, and most of them are internal.
import { readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { parseSync } from 'rolldown/utils'
import { withPrivateConstructors } from './private-constructors.js'

/** Stands for every name of a module. */
const ALL = '*'

/** Returns the text of each declaration file under `directory` that `entries` reach, by its path, with only the reached statements. */
export function reachableDeclarations(directory, entries) {
  const modules = new Map()
  const wanted = entries.map((path) => [path, ALL])
  for (const [path, name] of wanted) {
    if (!modules.has(path)) {
      const text = withPrivateConstructors(path, readFileSync(join(directory, path), 'utf8'))
      modules.set(path, new Declarations(path, text))
    }
    wanted.push(...modules.get(path).keep(name))
  }
  return new Map([...modules].map(([path, declarations]) => [path, declarations.keptText()]))
}

class Declarations {
  #path
  #text
  #statements
  #names = new Set()
  /** The statements, and the specifiers of imports and exports, that are reached. */
  #kept = new Set()

  constructor(path, text) {
    const { program, errors } = parseSync(path, text)
    if (errors.length > 0) throw new Error(`${path} could not be parsed: ${errors[0].message}`)
    this.#path = path
    this.#text = text
    this.#statements = program.body
  }

  /** Keeps what declares `name`, and returns the `[path, name]` pairs that this refers to. */
  keep(name) {
    if (this.#names.has(name)) return []
    this.#names.add(name)
    return this.#statements.flatMap((statement) => {
      const { type, source, specifiers = [] } = statement
      if (type === 'ExportAllDeclaration') {
        this.#kept.add(statement)
        return this.#inModule(source, name)
      }
      if (specifiers.length > 0) return this.#keepSpecifiers(statement, name)
      // A statement without a name, such as a module augmentation, belongs to every use of its file.
      const declared = namesOf(statement)
      if (this.#kept.has(statement) || !(name === ALL || declared.length === 0 || declared.includes(name)))
        return []
      this.#kept.add(statement)
      return this.#references(statement)
    })
  }

  keptText() {
    const parts = this.#statements.map((statement, i) => {
      if (!this.#kept.has(statement)) return ''
      const { start, end, specifiers = [] } = statement
      const comment = this.#text.slice(this.#statements[i - 1]?.end ?? 0, start)
      if (specifiers.length === 0) return comment + this.#text.slice(start, end)
      const list = specifiers
        .filter((one) => this.#kept.has(one))
        .map((one) => this.#text.slice(one.start, one.end))
      return (
        comment +
        this.#text.slice(start, specifiers[0].start) +
        list.join(', ') +
        this.#text.slice(specifiers.at(-1).end, end)
      )
    })
    return `${parts.join('').trimStart()}\n`
  }

  #keepSpecifiers(statement, name) {
    const { type, source, specifiers } = statement
    const isImport = type === 'ImportDeclaration'
    return specifiers
      .filter(({ local, exported }) =>
        isImport ? local.name === name : name === ALL || exported.name === name,
      )
      .flatMap((specifier) => {
        this.#kept.add(statement).add(specifier)
        const original = isImport ? (specifier.imported?.name ?? ALL) : specifier.local.name
        return source ? this.#inModule(source, original) : [[this.#path, original]]
      })
  }

  /** Every identifier counts as a reference, also the name of a property: keeping too much is harmless. */
  #references(node) {
    if (node === null || typeof node !== 'object') return []
    const own = node.type === 'Identifier' ? [[this.#path, node.name]] : []
    if (node.type === 'TSImportType') own.push(...this.#inModule(node.source, node.qualifier?.name ?? ALL))
    if (node.type === 'TSModuleDeclaration' && node.id.type === 'Literal')
      own.push(...this.#inModule(node.id, ALL))
    return [...own, ...Object.values(node).flatMap((child) => this.#references(child))]
  }

  #inModule({ value: specifier }, name) {
    if (!specifier.startsWith('.')) return []
    return [[join(dirname(this.#path), specifier.replace(/\.[jt]s$/, '.d.ts')), name]]
  }
}

function namesOf(statement) {
  const declaration = statement.declaration ?? statement
  return (declaration.declarations ?? [declaration]).flatMap(({ id }) => id?.name ?? [])
}
