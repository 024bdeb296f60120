import type { Dure } from '../../../app/dure.ts'
import type { BlockContext } from '../../../blocks/core/block-context.ts'
import type { ErrorDetails } from '../../../foundation/error-details.ts'
import { internal } from '../../../foundation/internal.ts'
import type { ErrorDetailsBody } from '../schemas.ts'

const PREVIEW_CHARACTERS_MAX = 200

export const contextOf = (dure: Dure): BlockContext => dure[internal].context

export type SnakeCase<Name> = Name extends `${infer First}${infer Rest}`
  ? `${First extends Lowercase<First> ? First : `_${Lowercase<First>}`}${SnakeCase<Rest>}`
  : Name

export const snakeCase = <Name extends string>(name: Name): SnakeCase<Name> =>
  name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`) as SnakeCase<Name>

/**
 * Converts the field names of an object to snake_case. Nested objects, which may be a user's data, are left unchanged.
 */
export const snakeCased = <Fields extends object>(
  fields: Fields,
): { -readonly [Name in keyof Fields as SnakeCase<Name>]: Fields[Name] } =>
  Object.fromEntries(Object.entries(fields).map(([name, value]) => [snakeCase(name), value])) as never

/** Returns a value as JSON for a preview. Long JSON is truncated and ends with `…`. */
export function previewOf(value: unknown): string | undefined {
  const json = JSON.stringify(value) as string | undefined
  if (json === undefined || json.length <= PREVIEW_CHARACTERS_MAX) return json
  return `${json.slice(0, PREVIEW_CHARACTERS_MAX).toWellFormed()}…`
}

export function errorBodyOf(details: ErrorDetails | undefined): ErrorDetailsBody | undefined {
  if (details === undefined) return undefined
  const { cause, ...own } = details
  const inner = errorBodyOf(cause)
  if (inner === undefined) return { ...own, causes: [] }
  const { causes, ...first } = inner
  return { ...own, causes: [first, ...causes] }
}
