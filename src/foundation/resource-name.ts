import { DureError } from './errors.ts'
import { described } from './text/described.ts'

export const NAME_CHARACTERS_MAX = 63
/**
 * The pattern, without anchors, of a valid name for a keyspace, user or other resource. Names become parts of keys,
 * URLs and metric labels, so only a few characters are allowed.
 */
export const NAME_PATTERN = `[a-z][a-z0-9-]{0,${NAME_CHARACTERS_MAX - 1}}`
/**
 * The pattern, without anchors, of a valid name for a queue or saga, in the syntax that JavaScript and PostgreSQL share.
 * The first letter rules out the path segments `.` and `..`, command-line flags, and the `+` of internal names.
 */
export const WIDE_NAME_PATTERN = `[A-Za-z][A-Za-z0-9_.:-]{0,${NAME_CHARACTERS_MAX - 1}}`
/** Describes `WIDE_NAME_PATTERN` in an error message. It contains no `'` or `%`, so SQL can embed it. */
export const WIDE_NAME_ADVICE = `use up to ${NAME_CHARACTERS_MAX} of a-z, A-Z, 0-9, "-", "_", "." and ":", a letter first`

const NAME = new RegExp(`^${NAME_PATTERN}$`)
const WIDE_NAME = new RegExp(`^${WIDE_NAME_PATTERN}$`)
const KINDS_WITH_WIDE_NAMES: readonly string[] = ['queue', 'saga']

export const isResourceName = (name: unknown, charactersMax = NAME_CHARACTERS_MAX): boolean =>
  typeof name === 'string' && name.length <= charactersMax && NAME.test(name)

const isWideName = (name: unknown): boolean => typeof name === 'string' && WIDE_NAME.test(name)

/**
 * Throws `invalid` unless `name` is a valid name for its `kind`, which is the resource as the message names it: `queue`,
 * `keyspace`, `user`. `charactersMax` shortens the limit of a kind that follows `NAME_PATTERN`.
 */
export function checkResourceName(kind: string, name: string, charactersMax = NAME_CHARACTERS_MAX): void {
  const isWide = KINDS_WITH_WIDE_NAMES.includes(kind)
  if (isWide ? isWideName(name) : isResourceName(name, charactersMax)) return
  const advice = isWide ? WIDE_NAME_ADVICE : `use up to ${charactersMax} of a-z, 0-9 and "-", a letter first`
  throw new DureError('invalid', `the ${kind} is called ${described(name)}: ${advice}`)
}

/**
 * Percent-encodes a saga's name for a string in which `:` separates it from other parts, such as the name of its
 * internal queue. Otherwise `mail` with a suffix could equal `mail:welcome` with another. Names without `:` are unchanged.
 */
export const escapeColons = (name: string): string => name.replace(/[%:]/g, encodeURIComponent)

export const unescapeColons = (escaped: string): string => escaped.replace(/%25|%3A/g, decodeURIComponent)
