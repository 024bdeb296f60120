import * as z from 'zod'
import type { Reply, RouteDescription } from '../../api/definition.ts'
import { noFields, retryAfterHeader } from '../../api/schemas.ts'
import { type ProblemStatus, problemDescriptions } from '../../transport/problem.ts'
import type { Answer, Content, Header, Operation, Parameter, Paths, Schema } from './openapi.ts'

/** Converts route definitions to the paths of an OpenAPI document. */
export function pathsOf(routes: readonly RouteDescription[]): Paths {
  const paths: Record<string, Paths[string]> = {}
  for (const route of routes) {
    const parameters = parametersOf('path', route.params?.shape)
    paths[route.path] = { parameters, ...paths[route.path], [route.method.toLowerCase()]: operationOf(route) }
  }
  return paths
}

function operationOf(route: RouteDescription): Operation {
  const { tag, operationId, summary, description, query, headers, body, rawBody, response } = route
  const statuses: ProblemStatus[] = [403, 431, 500, ...(route.problems ?? [])]
  if (query || body || rawBody) statuses.push(400)
  if (body || (rawBody && !rawBody.isStreamed)) statuses.push(413)
  if (!route.isLocal) statuses.push(503, 504)
  const replies = {
    ...(response && { 200: { description: 'Success.', body: response } }),
    ...route.responses,
  }
  return {
    tags: [tag],
    operationId,
    summary,
    description,
    parameters: [...parametersOf('query', query?.shape), ...parametersOf('header', headers)],
    requestBody: requestBodyOf(route),
    responses: {
      ...Object.fromEntries(statuses.map((status) => [status, problemAnswerOf(status)])),
      ...mapValues(replies, answerOf),
    },
  }
}

const parametersOf = (place: Parameter['in'], fields: Reply['headers'] = {}): Parameter[] =>
  Object.entries(fields).map(([name, field]) => ({
    name,
    in: place,
    required: place !== 'header' && !field.isOptional(),
    ...described(field),
  }))

function described(field: z.ZodType): Header {
  const { description, ...schema } = schemaOf(field, 'input')
  return { description: description as string | undefined, schema }
}

function requestBodyOf({ body, rawBody, requiresBody }: RouteDescription): Operation['requestBody'] {
  const contentOf = (schemas: Readonly<Record<string, z.ZodType | undefined>>): Content =>
    mapValues(schemas, (schema) => ({ schema: schema && schemaOf(schema, 'input') }))
  if (rawBody !== undefined)
    return { required: requiresBody, description: rawBody.description, content: contentOf(rawBody.content) }
  if (body === undefined || body === noFields) return undefined
  return {
    required: requiresBody ?? !body.safeParse({}).success,
    content: contentOf({ 'application/json': body }),
  }
}

const answerOf = ({ description, headers, body }: Reply): Answer => ({
  description,
  headers: headers && mapValues(headers, (field) => ({ ...described(field), required: !field.isOptional() })),
  content:
    typeof body === 'string'
      ? { [body]: body.startsWith('text/') ? { schema: { type: 'string' } } : {} }
      : body && { 'application/json': { schema: schemaOf(body) } },
})

const problemAnswerOf = (status: ProblemStatus): Answer => ({
  ...answerOf({
    description: problemDescriptions[status],
    ...(status === 503 && { headers: retryAfterHeader }),
  }),
  content: { 'application/json': { schema: { $ref: '#/components/schemas/Problem' } } },
})

const mapValues = <From, To>(fields: Readonly<Record<string, From>>, convert: (value: From) => To) =>
  Object.fromEntries(Object.entries(fields).map(([name, value]) => [name, convert(value)]))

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
