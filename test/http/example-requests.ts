import type { RouteDescription } from '../../src/server/api/definition.ts'
import { noFields } from '../../src/server/api/schemas.ts'
import type { Schema } from '../../src/server/http/openapi/openapi.ts'
import { schemaOf } from '../../src/server/http/openapi/operations.ts'

export interface ExampleRequest {
  readonly method: string
  readonly path: string
  readonly headers: Readonly<Record<string, string>>
  readonly body: string | undefined
}

/** The bodies for which the required fields of the schema are not enough. `name` is that of the queue or other block. */
const bodies: Readonly<Record<string, (name: string) => object>> = {
  addMember: () => ({ node_id: 1, peer_address: '127.0.0.1:7001' }),
  addTraces: () => ({ resourceSpans: [] }),
  appendToKey: () => ({}),
  askSagaRun: () => ({ name: 'add', wait_ms: 1 }),
  changeJobs: () => ({ action: 'cancel', ids: ['1'] }),
  commit: (queue) => ({ jobs: [{ queue, data: 1 }] }),
  failJobs: () => ({ jobs: [{ id: '1', token: 1, error: { message: 'failed' } }] }),
  pruneBlobs: () => ({ keep_last: 0 }),
  purgeQueue: () => ({ older_than_ms: 3_600_000 }),
  putBlob: () => ({ any: 'bytes' }),
  putKey: () => ({}),
  putSchedule: () => ({ data: 1, every_ms: 3_600_000 }),
  receiveEvents: () => ({ wait_ms: 1_000 }),
  takeLease: () => ({ ttl_ms: 60_000 }),
}

/** The queries of the routes that require one. */
const queries: Readonly<Record<string, Record<string, string>>> = {
  getQueueKey: { key: '1' },
  getSagaKey: { key: '1' },
}

const pathValues: Readonly<Record<string, string>> = { id: '1', position: '0.1' }

/** A valid request for a route, in which every block is called `name` and every id is 1. */
export function exampleRequest(
  route: RouteDescription,
  name: string,
  query = queries[route.operationId],
): ExampleRequest {
  const { operationId, method } = route
  const params: Record<string, string> = {}
  const path = route.path.replace(/\{(\w+)\}/g, (_, key: string) => (params[key] = pathValues[key] ?? name))
  const schema = route.body === noFields ? undefined : route.body
  const body = bodies[operationId]?.(name) ?? (schema && smallestOf(schemaOf(schema, 'input')))
  const error =
    route.params?.safeParse(params).error ??
    schema?.safeParse(body).error ??
    route.query?.safeParse(query ?? {}).error
  if (error !== undefined)
    throw new Error(
      `${operationId} needs an example request in test/http/example-requests.ts: ${error.message}`,
    )
  const headers = { 'content-type': 'application/json' }
  const search = query === undefined ? '' : `?${new URLSearchParams(query)}`
  return { method, path: path + search, headers, body: body === undefined ? undefined : JSON.stringify(body) }
}

function smallestOf(schema: Schema): unknown {
  if (Array.isArray(schema.enum)) return schema.enum[0]
  const [choice] = (schema.anyOf ?? schema.oneOf ?? []) as readonly Schema[]
  if (choice !== undefined) return smallestOf(choice)
  switch (schema.type) {
    case 'object': {
      const properties = schema.properties as Readonly<Record<string, Schema>>
      const required = (schema.required ?? []) as readonly string[]
      return Object.fromEntries(required.map((field) => [field, smallestOf(properties[field]!)]))
    }
    case 'array':
      return [smallestOf(schema.items as Schema)]
    case 'integer':
    case 'number':
      return Math.max(1, Number(schema.minimum ?? 1))
    case 'boolean':
      return false
    default:
      return schema.pattern === undefined ? '1' : 'a'
  }
}
