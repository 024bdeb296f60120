import { DureError } from '../../foundation/errors.ts'

/** Parses the value of a flag such as `--result`, if it was given. */
export function parseJsonFlag(name: string, json: string | undefined): unknown {
  if (json === undefined) return undefined
  try {
    return JSON.parse(json)
  } catch (cause) {
    throw new DureError('invalid', `the ${name} ${json} is not JSON: a string needs quotes, as in '"paid"'`, {
      cause,
    })
  }
}
