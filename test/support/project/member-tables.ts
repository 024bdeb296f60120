// Writes the tables between `<!-- options: … -->` or `<!-- members: … -->` and `<!-- end -->`, and the descriptions after
// `<!-- method: … -->`. docs/internals/writing-pages.md has the syntax.
import { splitDefault } from './defaults.ts'
import { type Member, markdownTable, membersOf } from './members.ts'
import { readExports } from './public-calls.ts'

/** The members of each type, by the name under which it is exported. */
export type Types = ReadonlyMap<string, readonly Member[]>

/** Only table rows may follow a marker, so that a missing end cannot make a rewrite delete text. */
const TABLE = /^<!-- (options|members): (.+) -->\n((?:\|.*\n|\n)*)(<!-- end -->)?/gm
/** For the same reason, this accepts only a signature and one paragraph. */
const METHOD = /^<!-- (method): (.+) -->\n((?:\n`.+`\n\n.+\n\n)?<!-- end -->)?/gm

/** Reads the types that the pages name. If several entry points export a name, the first one counts. */
export function readTypes(root: string, pages: readonly string[]): Types {
  const markers = pages.flatMap((page) => [...page.matchAll(TABLE), ...page.matchAll(METHOD)])
  const unread = new Set(markers.flatMap(([, , terms]) => terms!.match(/\b[A-Z]\w*/g) ?? []))
  return new Map(
    readExports(root, ({ name, symbol, checker }) =>
      unread.delete(name) ? [[name, membersOf(symbol, checker)] as const] : [],
    ),
  )
}

export const withTables = (page: string, types: Types): string =>
  rewriteMethods(rewriteTables(page, types), types)

const rewriteMethods = (page: string, types: Types): string =>
  page.replace(METHOD, (_text, _kind, term: string, rest?: string) => {
    const marker = `<!-- method: ${term} -->`
    if (rest === undefined) throw new Error(`${marker} has no end: put <!-- end --> on its next line`)
    const { name, parameters = '…', meaning } = select(term, types)[0]!
    if (meaning === '') throw new Error(`${marker} names a method that has no doc comment: write one`)
    return [marker, `\`${name}(${parameters})\``, meaning, '<!-- end -->'].join('\n\n')
  })

const rewriteTables = (page: string, types: Types): string =>
  page.replace(TABLE, (_table, kind: string, terms: string, oldRows: string, end?: string) => {
    const marker = `<!-- ${kind}: ${terms} -->`
    if (end === undefined) throw new Error(`${marker} has no end: put <!-- end --> after its table`)
    // A doc comment cannot link to a page, so the page owns the link on each name.
    const links = new Map(
      Array.from(oldRows.matchAll(/^\| \[`(\w+)[^`]*`\]\(([^)]+)\)/gm), ([, name, href]) => [name, href]),
    )
    const members = select(terms, types)
    const bare = members.find(({ meaning }) => meaning === '')
    if (bare !== undefined)
      throw new Error(`${marker} lists ${bare.name}, which has no doc comment: write one`)
    const labelOf = ({ name, parameters }: Member): string => {
      const code = parameters === undefined ? `\`${name}\`` : `\`${name}(${parameters})\``
      return links.has(name) ? `[${code}](${links.get(name)})` : code
    }
    const table = kind === 'options' ? optionTable(members, labelOf) : memberTable(members, labelOf)
    return [marker, table, end].join('\n\n')
  })

type LabelOf = (member: Member) => string

const optionTable = (options: readonly Member[], labelOf: LabelOf): string =>
  markdownTable(
    ['Option', 'Type', 'Default', 'Meaning'],
    options.map((option) => {
      const { defaultValue, meaning } = splitDefault(option.meaning)
      const label = option.isRequired ? `${labelOf(option)} (required)` : labelOf(option)
      return [label, shortType(option), defaultValue, meaning]
    }),
  )

function memberTable(members: readonly Member[], labelOf: LabelOf): string {
  if (members.every(isMethod))
    return markdownTable(
      ['Method', 'Meaning'],
      members.map((method) => [labelOf(method), method.meaning]),
    )
  return markdownTable(
    ['Member', 'Type', 'Meaning'],
    members.map((member) => [
      labelOf(member),
      isMethod(member) ? 'method' : shortType(member),
      member.meaning,
    ]),
  )
}

const isMethod = ({ parameters }: Member): boolean => parameters !== undefined

/** A signature or an object literal would crowd out the meaning. The listing of all options has the complete types. */
function shortType({ type }: Member): string {
  if (!/{|=>/.test(type)) return `\`${type.replaceAll('readonly ', '').replaceAll('"', "'")}\``
  if (/^[(<]/.test(type)) return 'function'
  const others = /^([\w |]+) \| \(/.exec(type)?.[1]
  return others === undefined ? 'object' : `\`${others}\` or function`
}

/** `Type` and `Type.member` add rows. A leading `-` removes the rows of those names, and a trailing `?` makes them optional. */
function select(terms: string, types: Types): Member[] {
  const selected = new Map<string, Member>()
  for (const term of terms.split(' ')) {
    const [type, name] = term.replace(/^-|\?$/g, '').split('.')
    const members = types.get(type!)?.filter((member) => name === undefined || member.name === name) ?? []
    if (members.length === 0)
      throw new Error(`the table "${terms}" names ${term}, which the package does not export`)
    for (const member of members) {
      if (term.startsWith('-')) selected.delete(member.name)
      else selected.set(member.name, term.endsWith('?') ? { ...member, isRequired: false } : member)
    }
  }
  return [...selected.values()]
}
