import * as z from 'zod'
import { limits } from '../../ports/key-value/limits.ts'
import { header, json, problems, queryParameters, schemaOf } from '../http/openapi/builders.ts'
import type { Operation, Parameter, Paths } from '../http/openapi/openapi.ts'
import { callQuery } from '../http/parameters.ts'
import type { Route } from './route.ts'
import { apiRoutes } from './routes.ts'

const idempotencyKey = header('Idempotency-Key', 'A request with the same key is applied only once.', {
  type: 'string',
  minLength: 1,
  maxLength: limits.idempotencyKeyCharactersMax,
})

/** Converts the API routes for queues, topics and other building blocks to paths of the OpenAPI document. */
export function apiPaths(): Paths {
  const paths: Record<string, Paths[string]> = {}
  for (const route of apiRoutes) {
    const parameters = queryParameters(route.params ?? z.object({})).map(inPath)
    paths[route.path] = { parameters, ...paths[route.path], [route.method.toLowerCase()]: operationOf(route) }
  }
  return paths
}

const inPath = (parameter: Parameter): Parameter => ({ ...parameter, in: 'path' })

function operationOf(route: Route): Operation {
  const { tag, operationId, summary, description, query, body, response } = route
  return {
    tags: [tag],
    operationId,
    summary,
    ...(description !== undefined && { description }),
    parameters: [
      ...queryParameters(z.strictObject({ ...query?.shape, ...callQuery.shape })),
      ...(route.acceptsIdempotencyKey ? [idempotencyKey] : []),
    ],
    ...(body !== undefined && {
      requestBody: {
        required: !body.safeParse({}).success,
        content: { 'application/json': { schema: schemaOf(body, 'input') } },
      },
    }),
    responses: {
      200: json('Success.', response),
      ...problems(400, ...(route.method === 'GET' ? [] : [413 as const]), ...(route.problems ?? [])),
    },
  }
}
