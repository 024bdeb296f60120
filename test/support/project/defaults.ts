// Finds the default of an option in its doc comment, so that a table can show it in a column. docs/internals/writing-pages.md lists the forms.

export interface Described {
  /** Empty if the comment names no default. */
  readonly defaultValue: string
  readonly meaning: string
}

/** A longer default is a sentence, which does not fit into a column. */
const LENGTH_MAX = 40
const SEE_MEANING = 'see meaning'

/** These phrases say nothing but the default, so they leave the meaning. */
const MOVED = [
  / \(default:? ([^()]+?)\)/,
  / \(([^()]+?) by default\)/,
  / (?:The default is|Defaults to) (`[^`]+`|[\d,]+)\./,
  /[;,] (`[^`]+`|[\d,]+) by default(?=\.)/,
]
/** These mark one of several values that the comment explains. */
const MARKED = /(`[^`]+`)(?: \(the default\)|, the default\b)/
/** A default that the comment describes in its own words. The default export of a package is not one. */
const DESCRIBED = /\bdefaults?\b(?! export)/i
const LIMIT = /, (at (?:most|least) .+)/

export function splitDefault(comment: string): Described {
  for (const form of MOVED) {
    const [phrase, value] = form.exec(comment) ?? []
    if (phrase === undefined) continue
    const [defaultValue = '', limit] = value!.split(LIMIT)
    if (defaultValue.length > LENGTH_MAX) break
    return { defaultValue, meaning: comment.replace(phrase, limit === undefined ? '' : ` (${limit})`) }
  }
  const defaultValue = MARKED.exec(comment)?.[1] ?? (DESCRIBED.test(comment) ? SEE_MEANING : '')
  return { defaultValue, meaning: comment }
}
