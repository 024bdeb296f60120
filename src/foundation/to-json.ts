import { described } from './described.ts'
import { DureError } from './errors.ts'
import { checkJsonDepth, nestedTooDeeply } from './json-depth.ts'
import { explainJsonLoss, findJsonLoss } from './json-loss.ts'

/** As `JSON.stringify`, but refuses a value that it would change in silence, and says where in the value that is. Also refuses one that is nested too deeply. */
export function toJson(value: unknown): string {
  let json: string | undefined
  try {
    json = JSON.stringify(value)
  } catch (cause) {
    throw toStringifyError(value, cause)
  }
  if (json === undefined) {
    throw new DureError(
      'invalid',
      `asked to store ${described(value)}, which JSON has no form for: store an object, a list, a string, a number, a boolean or null`,
    )
  }
  checkJsonDepth(json)
  const lost = findJsonLoss(value)
  if (lost !== undefined)
    throw new DureError('invalid', `asked to store a value that JSON would change: ${explainJsonLoss(lost)}`)
  return json
}

/** `JSON.stringify` names no place for a BigInt; a circle it describes well. */
function toStringifyError(value: unknown, cause: unknown): DureError {
  const message = cause instanceof Error ? cause.message.replaceAll(/\s+/g, ' ') : String(cause)
  if (message.includes('Maximum call stack size')) return nestedTooDeeply(cause)
  const lost = message.includes('BigInt') ? findJsonLoss(value) : undefined
  return new DureError(
    'invalid',
    `asked to store a value that JSON has no form for: ${lost === undefined ? message : explainJsonLoss(lost)}`,
    { cause },
  )
}
