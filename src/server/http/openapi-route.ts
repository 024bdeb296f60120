import { Hono } from 'hono'
import type { NodeEnv, RouteDependencies } from './environment.ts'
import { respondMethodNotAllowed } from './error-responses.ts'
import { openApiDocument } from './openapi/document.ts'

const PATH = '/v1/openapi.json'

/** `/v1/openapi.json`: the OpenAPI document, generated on the first request. */
export function openApiRoute({ node }: RouteDependencies): Hono<NodeEnv> {
  const routes = new Hono<NodeEnv>()
  let document: string | undefined
  routes.get(PATH, (c) => {
    document ??= JSON.stringify(openApiDocument(node.status().version))
    c.header('content-type', 'application/json')
    return c.body(document)
  })
  routes.all(PATH, (c) => respondMethodNotAllowed(c, 'GET, HEAD'))
  return routes
}
