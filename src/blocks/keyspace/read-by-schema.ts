import { DureError } from '../../foundation/errors.ts'
import { copyValue } from '../../foundation/json/copy-value.ts'
import type { SchemaIssue, SchemaResult, StandardSchema } from './standard-schema.ts'

/**
 * Applies a schema to a stored value. This fills in defaults, and turns strings back into dates where the schema
 * expects a `Date`.
 *
 * It may mutate `stored`. Throws `corrupt` if validation fails. Returns a promise if the schema is asynchronous.
 */
export function readBySchema<Value>(schema: StandardSchema<Value>, stored: unknown): Value | Promise<Value> {
  const { validate } = schema['~standard']
  return after(validate(stored), (result) => {
    if (result.issues === undefined) return result.value
    const revived = withDates(stored, result.issues)
    if (revived !== undefined) return readBySchema(schema, revived.value)
    // A union reports its own path, and not the paths of the dates inside it.
    const nested = withDates(copyValue(stored), result.issues, withNestedDates)
    if (nested === undefined) return refuse(result.issues)
    return after(validate(nested.value), (again) =>
      again.issues === undefined ? again.value : refuse(result.issues),
    )
  })
}

function after<Value>(
  result: SchemaResult<Value> | Promise<SchemaResult<Value>>,
  then: (result: SchemaResult<Value>) => Value | Promise<Value>,
): Value | Promise<Value> {
  return result instanceof Promise ? result.then(then) : then(result)
}

function refuse(issues: readonly SchemaIssue[]): never {
  throw new DureError(
    'corrupt',
    `it fails schema validation (${reasonsOf(issues)}): rewrite it, or make the schema accept it, for example with a default`,
  )
}

/**
 * Converts date strings back into `Date` objects at the paths that failed validation, because JSON stores dates as
 * strings. Returns undefined if there was nothing to convert.
 */
function withDates(
  stored: unknown,
  issues: readonly Pick<SchemaIssue, 'path'>[],
  revive: (part: unknown) => unknown = dateOf,
): { readonly value: unknown } | undefined {
  const root = { value: stored }
  let isChanged = false
  for (const { path = [] } of issues) {
    const names = ['value', ...path.map(nameOf)]
    const last = names.pop()!
    let holder: unknown = root
    for (const name of names) holder = (holder as Record<PropertyKey, unknown> | undefined)?.[name]
    if (typeof holder !== 'object' || holder === null) continue
    const fields = holder as Record<PropertyKey, unknown>
    const revived = revive(fields[last])
    if (revived === undefined) continue
    fields[last] = revived
    isChanged = true
  }
  return isChanged ? root : undefined
}

/** Converts all date strings in a part of a value, in place. Returns undefined if it has none. */
function withNestedDates(part: unknown): unknown {
  if (typeof part !== 'object' || part === null) return dateOf(part)
  const fields = Object.keys(part).map((name) => ({ path: [name] }))
  return withDates(part, fields, withNestedDates)?.value
}

const nameOf = (part: unknown): PropertyKey =>
  typeof part === 'object' && part !== null && 'key' in part
    ? (part.key as PropertyKey)
    : (part as PropertyKey)

/** Accepts only the exact output of `Date.toJSON`. */
function dateOf(text: unknown): Date | undefined {
  if (typeof text !== 'string' || !/^[+-]?\d{4,6}-\d\d-\d\dT[\d:.]+Z$/.test(text)) return undefined
  const date = new Date(text)
  return date.toJSON() === text ? date : undefined
}

/** Matches the end of a message in which Valibot, Zod 3, Yup, ArkType 2 or Effect 3 quotes the rejected value. */
const QUOTED_VALUE =
  /(?:(?:,|:| but) [Rr]eceived | \(was |, actual )(?:["'{[]|-?\d).*|, but the final value was: .*/s

/** Says what is wrong and where, without the value, because the text goes into logs and alerts. */
export const reasonsOf = (issues: readonly SchemaIssue[]): string =>
  issues
    .map(({ path, message }) => {
      const reason = String(message).replace(QUOTED_VALUE, '')
      return path?.length ? `${path.map(pathPart).join('.')}: ${reason}` : reason
    })
    .join('; ')

const pathPart = (part: unknown): string =>
  typeof part === 'object' && part !== null && 'key' in part ? String(part.key) : String(part)
