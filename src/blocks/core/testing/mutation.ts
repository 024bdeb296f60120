import fc from 'fast-check'
import type { StandardSchema } from '../../keyspace/standard-schema.ts'

/** Objects that JSON stores unchanged. */
export const documents = fc
  .dictionary(fc.constantFrom('a', 'b', 'c'), fc.jsonValue({ maxDepth: 3 }))
  .map((document) => JSON.parse(JSON.stringify(document)) as Record<string, unknown>)

/** Changes every object and array inside the value. */
export function scramble(value: unknown): void {
  if (typeof value !== 'object' || value === null) return
  for (const inner of Object.values(value)) scramble(inner)
  if (Array.isArray(value)) value.push('scrambled')
  else Object.assign(value, { scrambled: true })
}

const schemaOf = (validate: StandardSchema<unknown>['~standard']['validate']): StandardSchema<unknown> => ({
  '~standard': { version: 1, vendor: 'test', validate },
})

/** No schema, and schemas that return the caller's own object, at once or later. */
export const schemas = fc.oneof(
  fc.constant(undefined),
  fc.constant(null).map(() => schemaOf((value) => ({ value }))),
  fc.constant(null).map(() => schemaOf(async (value) => ({ value: await value }))),
)
