import { DureError } from '../errors.ts'
import { described } from '../text/described.ts'
import { checkJsonDepth, nestedTooDeeply } from './json-depth.ts'
import { explainJsonLoss, findJsonLoss } from './json-loss.ts'

/**
 * Like `JSON.stringify`, but throws instead of silently changing a value, as when NaN would become null. The error
 * names the offending path. Also rejects a value that is nested too deeply.
 */
export const toJson = (value: unknown): string => stringify(value, false)

/**
 * Like `toJson`, but stores undefined in an array as null. A handler that returns `Promise.all` of calls without
 * results has done its work, and must not fail for that.
 */
export const resultToJson = (result: unknown): string => stringify(result, true)

function stringify(value: unknown, allowsUndefined: boolean): string {
  let json: string | undefined
  try {
    json = JSON.stringify(value)
  } catch (cause) {
    throw toStringifyError(value, cause)
  }
  if (json === undefined) {
    throw new DureError(
      'invalid',
      `cannot store ${described(value)}, which JSON cannot represent: store an object, an array, a string, a number, a boolean or null`,
    )
  }
  checkJsonDepth(json)
  const lost = findJsonLoss(value, allowsUndefined)
  if (lost !== undefined)
    throw new DureError('invalid', `cannot store a value that JSON would change: ${explainJsonLoss(lost)}`)
  return json
}

/**
 * Converts an error of `JSON.stringify` to a `DureError`. The native message is good enough for a cycle, but does not
 * say where in the value a BigInt is.
 */
function toStringifyError(value: unknown, cause: unknown): DureError {
  const message = cause instanceof Error ? cause.message.replaceAll(/\s+/g, ' ') : String(cause)
  if (message.includes('Maximum call stack size')) return nestedTooDeeply(cause)
  const lost = message.includes('BigInt') ? findJsonLoss(value) : undefined
  return new DureError(
    'invalid',
    `cannot store a value that JSON cannot represent: ${lost === undefined ? message : explainJsonLoss(lost)}`,
    { cause },
  )
}
