import { redactErrorText } from './redact.ts'

const DEPTH_MAX = 4
/**
 * The fields of an error that must be redacted even though they are not enumerable, because `console.error` prints
 * them. The stack repeats the message, and is redacted along with it.
 */
const PRINTED_FIELDS = ['message', 'cause', 'errors']
/** The fields in which drivers and Node quote a row, a statement, a URL or a response, by a field that marks the error. */
const QUOTING_FIELDS: readonly (readonly [mark: string, pattern: RegExp, fields: readonly string[]])[] = [
  // pg, whose `detail` may be a whole row.
  ['severity', /^/, ['detail', 'where', 'internalQuery']],
  // mysql2, whose `sql` has the values of the parameters.
  ['sqlState', /^/, ['sql']],
  ['code', /^ERR_INVALID_URL$/, ['input', 'base']],
  // `fetch`, for a response that is not HTTP.
  ['name', /^HTTPParserError$/, ['data']],
  // The Kafka driver attaches whole responses, which include records.
  ['code', /^PLT_KFK_/, ['response']],
]

/**
 * Redacts the text in an error's cause, and makes the fields that quote data non-enumerable: a program can read them, but
 * they are not printed. A cause that needs neither is returned unchanged; otherwise the result is a copy of the same class.
 */
export function redactCause(cause: unknown, depth = 0): unknown {
  if (typeof cause === 'string') return redactErrorText(cause)
  try {
    if (depth > DEPTH_MAX) return cause
    if (cause instanceof Error) return redactError(cause, depth)
    if (!Array.isArray(cause)) return cause
    const items = cause.map((item) => redactCause(item, depth + 1))
    return items.every((item, i) => Object.is(item, cause[i])) ? cause : items
  } catch {
    // Redaction failed, because a getter threw or the cause is a revoked proxy. Return the cause unchanged, so that
    // this failure does not replace the error that is being created.
    return cause
  }
}

function redactError(error: Error, depth: number): Error {
  const fields = error as unknown as Readonly<Record<string, unknown>>
  const changed = [...PRINTED_FIELDS, ...Object.keys(error)].flatMap((name) => {
    const value = fields[name]
    const redacted = redactCause(value, depth + 1)
    return Object.is(redacted, value) ? [] : [[name, redacted] as const]
  })
  const hidden = QUOTING_FIELDS.flatMap(([mark, pattern, names]) => {
    const value = fields[mark]
    return typeof value === 'string' && pattern.test(value) ? names : []
  })
  const isPrinted = (name: string): boolean => Object.prototype.propertyIsEnumerable.call(error, name)
  if (changed.length === 0 && !hidden.some((name) => isPrinted(name) && fields[name] !== undefined))
    return error
  const copy: Error = Object.setPrototypeOf(new Error(), Object.getPrototypeOf(error))
  // Copy `name`, `message` and `code` as plain values. They may be getters that need private state, which the copy
  // lacks.
  const kept = [...Object.getOwnPropertyNames(error), 'name', 'message', 'code']
    .filter((name) => name in error)
    .map((name) => [name, fields[name]] as const)
  for (const [name, value] of [...kept, ...changed, ['stack', redactCause(error.stack)] as const]) {
    const enumerable = isPrinted(name) && !hidden.includes(name)
    Object.defineProperty(copy, name, { value, enumerable, writable: true, configurable: true })
  }
  return copy
}
