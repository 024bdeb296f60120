import * as fc from 'fast-check'
import type { StandardSchema } from '../../keyspace/standard-schema.ts'

/** Generates arbitrary objects that survive a JSON round trip unchanged. */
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

/**
 * Generates the schema option of a test: none, or a synchronous or asynchronous schema that returns its input without
 * copying it.
 */
export const schemas = fc.oneof(
  fc.constant(undefined),
  fc.constant(null).map(() => schemaOf((value) => ({ value }))),
  fc.constant(null).map(() => schemaOf(async (value) => ({ value: await value }))),
)
