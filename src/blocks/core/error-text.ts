import { type ErrorDetails, errorDetails, fieldOf, isUnnamed } from '../../foundation/error-details.ts'

/**
 * Maximum length of an error summary. Summaries are kept short because one is stored each time a job or an event fails.
 */
const CHARACTERS_MAX = 2_000

/**
 * Summarizes any thrown value as `name: message: cause`. A generic name such as `Error` is omitted, and so is a cause
 * that the message already contains. Never throws, and redacts passwords in URLs.
 */
export function errorText(error: unknown): string {
  const { name, message, cause = firstAggregated(error) } = errorDetails(error)
  const isPlain = message !== '' && (name === 'Error' || name === 'DureError' || isUnnamed(error))
  const own = isPlain ? message : `${name}: ${message}`
  // Include the cause's message, because an error such as `fetch failed` gives its real reason only there.
  const reason = cause?.stack === undefined ? undefined : cause.message || cause.code
  const addsSomething = reason !== undefined && !own.includes(reason)
  return (addsSomething ? `${own}: ${reason}` : own).slice(0, CHARACTERS_MAX)
}

/** An `AggregateError`, such as that of `Promise.any`, has its reasons in `errors`. */
function firstAggregated(error: unknown): ErrorDetails | undefined {
  const first = fieldOf(fieldOf(error, 'errors'), '0')
  return first === undefined ? undefined : errorDetails(first)
}
