import { described } from './text/described.ts'
import { redactErrorText } from './text/redact.ts'

/**
 * An error in a form that can be stored and logged. The original error's other fields are dropped, because they may
 * hold a request with its credentials.
 */
export interface ErrorDetails {
  readonly name: string
  readonly message: string
  readonly code?: string
  readonly stack?: string
  readonly cause?: ErrorDetails
}

/**
 * The maximum length of an error's details as JSON. They must stay small, because they are stored in the row of a job
 * or an event, next to its data.
 */
const JSON_CHARACTERS_MAX = 5_000
const MESSAGE_CHARACTERS_MAX = 2_000
const LABEL_CHARACTERS_MAX = 100
const CAUSES_MAX = 4
/** The fields used to describe a thrown object that has no message, such as a `Response` or a parsed response body. */
const DIAGNOSTIC_FIELDS = ['code', 'status', 'statusCode', 'error', 'reason', 'type']

/**
 * Converts any thrown value to `ErrorDetails`, with its stack and its chain of causes. Never throws. If the result will
 * be stored, pass the `Runtime` as the second argument. A simulated runtime sets `omitsStacks`, so that a simulation
 * does not depend on the file paths in stack traces.
 */
export function errorDetails(
  thrown: unknown,
  { omitsStacks = false }: { readonly omitsStacks?: boolean } = {},
): ErrorDetails {
  for (let charactersMax = MESSAGE_CHARACTERS_MAX; ; charactersMax >>= 1) {
    const details = detailsOf(thrown, { charactersMax, omitsStacks }, CAUSES_MAX)
    if (JSON.stringify(details).length <= JSON_CHARACTERS_MAX) return details
  }
}

interface Bounds {
  readonly charactersMax: number
  readonly omitsStacks: boolean
}

function detailsOf(thrown: unknown, bounds: Bounds, causesLeft: number): ErrorDetails {
  const { charactersMax, omitsStacks } = bounds
  const name = nameOf(thrown)
  const [stack, cause] = ['stack', 'cause'].map((each) => fieldOf(thrown, each))
  const labelMax = Math.min(charactersMax, LABEL_CHARACTERS_MAX)
  const code = codeOf(thrown)
  return {
    name: typeof name === 'string' && typeof stack === 'string' ? shortened(name, labelMax) : 'Error',
    message: shortened(messageOf(thrown), charactersMax),
    ...(code !== '' && { code: shortened(code, labelMax) }),
    ...(typeof stack === 'string' && { stack: omitsStacks ? '' : shortStack(stack, charactersMax) }),
    ...(cause !== undefined && cause !== null && cause !== thrown && causesLeft > 0
      ? { cause: detailsOf(cause, bounds, causesLeft - 1) }
      : {}),
  }
}

/** A subclass of `Error` that sets no `name` is named after its class, so that a stored copy can be recognized. */
function nameOf(thrown: unknown): unknown {
  return (isUnnamed(thrown) && fieldOf(fieldOf(thrown, 'constructor'), 'name')) || fieldOf(thrown, 'name')
}

export const isUnnamed = (thrown: unknown): boolean =>
  Error.isError(thrown) && fieldOf(thrown, 'name') === 'Error'

/**
 * Shortens a stack trace. The message at its start is truncated separately, so that a long one does not push out the
 * frames.
 */
function shortStack(stack: string, charactersMax: number): string {
  const frames = stack.indexOf('\n    at ')
  if (frames === -1) return shortened(stack, charactersMax)
  return shortened(stack.slice(0, frames), charactersMax >> 2) + shortened(stack.slice(frames), charactersMax)
}

/**
 * Redacts the passwords in a string, and then truncates it. Truncating first could remove the `@` by which a password
 * is recognized.
 */
const shortened = (text: string, charactersMax: number): string =>
  redactErrorText(text.slice(0, 2 * MESSAGE_CHARACTERS_MAX))
    .slice(0, charactersMax)
    .toWellFormed()

/** The `code` of any thrown value, such as `ENOENT` or an SQLSTATE. Empty if it has none. Never throws. */
export function codeOf(thrown: unknown): string {
  const code = fieldOf(thrown, 'code')
  return typeof code === 'string' || typeof code === 'number' ? String(code) : ''
}

/** The message of any thrown value, without redaction. Never throws. */
export const messageOf = (thrown: unknown): string => messageWithin(thrown, false)

function messageWithin(thrown: unknown, isNested: boolean): string {
  if (typeof thrown === 'string') return thrown
  const message = fieldOf(thrown, 'message')
  if (typeof message === 'string' && message !== '') return message
  try {
    // Some HTTP clients put the parsed body of a response into `message`, so it may not be a string.
    if (message !== undefined && message !== '') return JSON.stringify(message) ?? described(message)
    // Node throws an AggregateError without a message when no address of a host can be reached.
    const errors = fieldOf(thrown, 'errors')
    if (Array.isArray(errors) && !isNested) return errors.map((each) => messageWithin(each, true)).join('; ')
    if (typeof fieldOf(thrown, 'stack') === 'string') return ''
    const shown = DIAGNOSTIC_FIELDS.flatMap((name) => {
      const field = fieldOf(thrown, name)
      return typeof field === 'string' || typeof field === 'number' ? [`the ${name} ${described(field)}`] : []
    })
    return shown.length === 0 ? described(thrown) : `${described(thrown)} with ${shown.join(', ')}`
  } catch {
    // The message could not be converted, because of a cycle, a BigInt or a revoked proxy. Use a placeholder, so that
    // the original failure is still reported.
    return 'an error whose message cannot be converted to a string'
  }
}

/** A field of any thrown value. Never throws. */
export function fieldOf(thrown: unknown, name: string): unknown {
  try {
    return (thrown as Readonly<Record<string, unknown>> | null | undefined)?.[name]
  } catch {
    // A getter that throws is treated as a missing field.
    return undefined
  }
}

/** Rebuilds an `Error` with the original stack and causes. It is always a plain `Error`, whatever class was thrown. */
export function errorFromDetails({ name, message, code, stack, cause }: ErrorDetails): Error {
  const error = new Error(message, cause && { cause: errorFromDetails(cause) })
  Object.defineProperty(error, 'name', { value: name, configurable: true, writable: true })
  error.stack = stack || `${name}: ${message}`
  return code === undefined ? error : Object.assign(error, { code })
}

/** The stack of an error followed by those of its causes, for a terminal. */
export function formatErrorDetails({ name, message, stack, cause }: ErrorDetails): string {
  const own = stack || `${name}: ${message}`
  return cause === undefined ? own : `${own}\nCaused by: ${formatErrorDetails(cause)}`
}
