import type {
  Answer,
  Content,
  Document,
  Operation,
  Parameter,
  Schema,
} from '../../../src/server/http/openapi/openapi.ts'
import { methods } from '../../../src/server/http/openapi/openapi.ts'

/**
 * Lists every route with its parameters, body fields, responses and response fields. Required parts of a request are
 * listed a second time, with `needs`.
 *
 * ```ts
 * readRoutes(document) // ['POST /v1/leases', 'POST /v1/leases needs body.ttl_ms', 'POST /v1/leases 201 body.id', …]
 * ```
 */
export function readRoutes(document: Document): string[] {
  const fieldsOf = (content: Content | undefined, place: string) =>
    Object.entries(content ?? {}).flatMap(([type, { schema }]) => [
      `${place} ${type}`,
      ...fields(schema ?? {}, `${place}.`),
    ])

  const fields = (schema: Schema, place: string): string[] => {
    const { $ref, properties = {}, items, anyOf = [], oneOf = [] } = schema as SchemaOfObject
    const named = $ref === undefined ? undefined : document.components.schemas[$ref.split('/').at(-1)!]
    const parts = [named, items, ...anyOf, ...oneOf].filter((part) => part !== undefined)
    return [
      ...Object.entries(properties).flatMap(([name, property]) => [
        `${place}${name}`,
        ...fields(property, `${place}${name}.`),
      ]),
      ...parts.flatMap((part) => fields(part, place)),
    ]
  }

  const parameters = (given: readonly Parameter[]) =>
    given.flatMap(({ in: place, name, required }) => [
      `${place} ${name}`,
      ...(required ? [`needs ${place} ${name}`] : []),
    ])

  const request = ({ requestBody }: Operation) => {
    const schemas = Object.values(requestBody?.content ?? {}).map(({ schema }) => schema as SchemaOfObject)
    return [
      ...fieldsOf(requestBody?.content, 'body'),
      ...schemas.flatMap((schema) => (schema?.required ?? []).map((name) => `needs body.${name}`)),
    ]
  }

  const answer = ([status, { headers = {}, content }]: readonly [string, Answer]) => [
    status,
    ...Object.keys(headers).map((name) => `${status} header ${name}`),
    ...fieldsOf(content, `${status} body`),
  ]

  const routes = Object.entries(document.paths).flatMap(([path, item]) =>
    methods.flatMap((method) => {
      const operation = item[method]
      if (operation === undefined) return []
      const name = `${method.toUpperCase()} ${path}`
      const details = [
        ...parameters([...(item.parameters ?? []), ...(operation.parameters ?? [])]),
        ...request(operation),
        ...Object.entries(operation.responses).flatMap(answer),
      ]
      // Errors have the same fields everywhere.
      const line = (detail: string) =>
        /^[45]\d\d body/.test(detail) ? detail.replace(/^\d+/, 'errors') : `${name} ${detail}`
      return [name, ...details.map(line)]
    }),
  )
  return [...new Set(routes)]
}

interface SchemaOfObject {
  readonly $ref?: string
  readonly properties?: Readonly<Record<string, Schema>>
  readonly required?: readonly string[]
  readonly items?: Schema
  readonly anyOf?: readonly Schema[]
  readonly oneOf?: readonly Schema[]
}
