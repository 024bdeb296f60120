import { errorDetails } from '../../foundation/error-details.ts'

/**
 * Maximum length of an error summary. It is limited because it is stored with a job or an event, which may fail many
 * times.
 */
const CHARACTERS_MAX = 2_000

/**
 * Summarizes any thrown value in one string: its message, preceded by its name if that is more specific than `Error`,
 * and followed by its cause if that adds something. Never throws, and redacts passwords in URLs.
 */
export function errorText(error: unknown): string {
  const { name, message, cause } = errorDetails(error)
  const isPlain = message !== '' && (name === 'Error' || name === 'DureError')
  const own = isPlain ? message : `${name}: ${message}`
  // Include the cause's message, because an error such as `fetch failed` gives its real reason only there.
  const reason = cause?.stack === undefined ? undefined : cause.message || cause.code
  const addsSomething = reason !== undefined && !own.includes(reason)
  return (addsSomething ? `${own}: ${reason}` : own).slice(0, CHARACTERS_MAX)
}
