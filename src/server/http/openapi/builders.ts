import * as z from 'zod'
import type { Answer, Header, Parameter, Responses, Schema } from './openapi.ts'
import * as schemas from './response-schemas.ts'

/** Helpers that build parts of the OpenAPI document from the Zod schemas that validate requests. */

/**
 * Converts a Zod schema and its `meta` annotations to JSON Schema. Pass `'input'` for a request schema, so that fields
 * with defaults are optional.
 */
export function schemaOf(schema: z.ZodType, io: 'input' | 'output' = 'output'): Schema {
  const { $schema: _, ...json } = z.toJSONSchema(schema, {
    io,
    override: ({ jsonSchema }) => {
      // Remove the string pattern from an integer query parameter, which is validated as a string but documented as a
      // number.
      if (jsonSchema.type === 'integer') delete jsonSchema.pattern
      // A boolean query parameter is validated as a string, so convert its choices and its default to booleans.
      if (jsonSchema.type === 'boolean') {
        if (jsonSchema.enum) jsonSchema.enum = jsonSchema.enum.map((choice) => String(choice) === 'true')
        if (typeof jsonSchema.default === 'string') jsonSchema.default = jsonSchema.default === 'true'
      }
      // Later versions may add fields to a response, so clients must accept unknown ones.
      if (io === 'output') delete jsonSchema.additionalProperties
    },
  })
  return json
}

/** Derives the query parameters from the schema that validates them. */
export function queryParameters(query: z.ZodObject): Parameter[] {
  return Object.entries(query.shape).map(([name, schema]) => {
    const { description, ...rest } = schemaOf(schema as z.ZodType, 'input')
    return {
      name,
      in: 'query',
      required: !(schema as z.ZodType).isOptional(),
      ...(typeof description === 'string' && { description }),
      schema: rest,
    }
  })
}

export const header = (name: string, description: string, schema: Schema): Parameter => ({
  name,
  in: 'header',
  required: false,
  description,
  schema,
})

export const pathParameter = (name: string, description: string, schema: Schema): Parameter => ({
  name,
  in: 'path',
  required: true,
  description,
  schema,
})

export const json = (description: string, schema: z.ZodType, headers?: Record<string, Header>): Answer => ({
  description,
  ...(headers && { headers }),
  content: { 'application/json': { schema: schemaOf(schema) } },
})

export const bytes = (description: string, headers?: Record<string, Header>): Answer => ({
  description,
  ...(headers && { headers }),
  content: { 'application/octet-stream': {} },
})

export const text = (description: string, contentType: string): Answer => ({
  description,
  content: { [contentType]: { schema: { type: 'string' } } },
})

/** The OpenAPI description of each error status that `problem.ts` assigns. */
const problemDescriptions = {
  400: 'The request is invalid or has an unknown parameter. Nothing was changed.',
  403: 'The request is forbidden, or came from another site. Nothing was changed.',
  404: 'Not found.',
  409: 'A snapshot or lease that the request depends on has expired, or a lock is held. Nothing was changed.',
  410: 'The position has been compacted: read the current state and start again.',
  412: 'The expected version is not the current one. Nothing was changed.',
  413: 'The body is too large. Nothing was changed.',
  431: 'The URL and the headers are larger than 16 KiB. Nothing was changed.',
  500: 'A disk error, corrupt data or a bug. `outcome` says whether the request may have been applied.',
  503: 'There is no leader or majority, or the node is overloaded. Nothing was changed: retry.',
  504: 'Not confirmed in time: the request may have been applied, or may still be.',
} as const

export type ProblemStatus = keyof typeof problemDescriptions

/** Builds the OpenAPI error responses for the given statuses, plus those that any call to the cluster can return. */
export function problems(...statuses: readonly ProblemStatus[]): Responses {
  const all = [...new Set<ProblemStatus>([...statuses, 403, 431, 500, 503, 504])].sort(
    (left, right) => left - right,
  )
  return Object.fromEntries(all.map((status) => [String(status), problemResponse(status)]))
}

/**
 * Builds the OpenAPI error responses of a route that does not contact other nodes: the given statuses, plus 403, 431
 * and 500.
 */
export function localProblems(...statuses: readonly ProblemStatus[]): Responses {
  return Object.fromEntries(
    [...new Set<ProblemStatus>([...statuses, 403, 431, 500])].map((status) => [
      String(status),
      problemResponse(status),
    ]),
  )
}

function problemResponse(status: ProblemStatus): Answer {
  return {
    description: problemDescriptions[status],
    ...(status === 503 && {
      headers: {
        'Retry-After': { description: 'Seconds to wait.', schema: { type: 'integer', minimum: 1 } },
      },
    }),
    content: { 'application/json': { schema: { $ref: '#/components/schemas/Problem' } } },
  }
}

export const problemSchema = (): Schema => schemaOf(schemas.problem)
