import { readPage } from '../support/pages/page.ts'

/** The parts of docs/openapi.json that the listing shows. */
interface Schema {
  readonly $ref?: string
  readonly description?: string
  readonly default?: unknown
  readonly enum?: readonly unknown[]
  readonly minimum?: number
  readonly maximum?: number
  readonly maxItems?: number
  readonly items?: Schema
  readonly properties?: Readonly<Record<string, Schema>>
}

interface Parameter {
  readonly name: string
  readonly in: string
  readonly description?: string
  readonly schema: Schema
}

interface Body {
  readonly content?: Readonly<Record<string, { readonly schema?: Schema }>>
}

interface Operation {
  readonly tags: readonly string[]
  readonly summary: string
  readonly description?: string
  readonly parameters?: readonly Parameter[]
  readonly requestBody?: Body
  readonly responses: Readonly<Record<string, Body>>
}

interface OpenApiDocument {
  readonly tags: readonly { readonly name: string }[]
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>
  readonly components: { readonly schemas: Readonly<Record<string, Schema>> }
}

type Schemas = OpenApiDocument['components']['schemas']
type Field = readonly [name: string, schema: Schema]

/** Every route for applications and operators, with its parameters and fields. */
export async function listRoutes(): Promise<string> {
  const { tags, paths, components }: OpenApiDocument = JSON.parse(await readPage('docs/openapi.json'))
  const routes = Object.entries(paths)
    .filter(([path]) => !/^\/v1\/(dashboard|console|contents)/.test(path))
    .flatMap(([path, methods]) =>
      Object.entries(methods)
        .filter(([key]) => key !== 'parameters')
        .map(([method, operation]) => ({ method, path, operation })),
    )
  const parts = tags.flatMap(({ name }) => [
    `### Routes for ${name}`,
    ...routes
      .filter(({ operation }) => operation.tags.includes(name))
      .flatMap(({ method, path, operation }) => [
        `#### \`${method.toUpperCase()} ${path}\``,
        ...describe(operation, components.schemas),
      ]),
  ])
  return `${parts.filter((part) => part !== '').join('\n\n')}\n`
}

function describe(operation: Operation, schemas: Schemas): string[] {
  const fieldsOfBody = (body: Body | undefined): Field[] =>
    fieldsOf(body?.content?.['application/json']?.schema ?? {}, schemas)
  // The page describes `timeout_ms` once, because nearly every route has it.
  const parameters = (operation.parameters ?? [])
    .filter((parameter) => parameter.in !== 'path' && parameter.name !== 'timeout_ms')
    .map(({ name, description, schema }): Field => [name, { description, ...schema }])
  const response = fieldsOfBody(operation.responses[200] ?? operation.responses[201])
  return [
    escaped(`${operation.summary} ${operation.description ?? ''}`),
    table('Parameter or header', parameters),
    table('Field of the body', fieldsOfBody(operation.requestBody)),
    response.length === 0 ? '' : `Response: ${response.map(([name]) => `\`${name}\``).join(', ')}.`,
  ]
}

function resolved(schema: Schema, schemas: Schemas): Schema {
  if (schema.$ref === undefined) return schema
  const target = schemas[schema.$ref.replace('#/components/schemas/', '')]
  if (target === undefined) throw new Error(`docs/openapi.json has no schema ${schema.$ref}`)
  return { ...target, ...schema }
}

/** Nested fields are named by their path, such as `jobs[].id`. Deeper levels are left to the document. */
function fieldsOf(schema: Schema, schemas: Schemas, prefix = ''): Field[] {
  return Object.entries(resolved(schema, schemas).properties ?? {}).flatMap(([name, property]) => {
    const field = resolved(property, schemas)
    const path = `${prefix}${name}`
    if (path.split('.').length > 3) return []
    const nested = fieldsOf(field.items ?? field, schemas, field.items ? `${path}[].` : `${path}.`)
    return [[path, field] as const, ...nested]
  })
}

function table(title: string, fields: readonly Field[]): string {
  if (fields.length === 0) return ''
  const rows = fields.map(([name, schema]) => [
    `\`${name}\``,
    escaped(schema.description ?? ''),
    valuesOf(schema),
  ])
  return [[title, 'Description', 'Values'], ['---', '---', '---'], ...rows]
    .map((cells) => `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`)
    .join('\n')
}

function valuesOf({ enum: choices, minimum, maximum, maxItems, default: byDefault }: Schema): string {
  const code = (value: unknown): string => `\`${value}\``
  const isBounded = minimum !== undefined && maximum !== undefined && maximum < Number.MAX_SAFE_INTEGER
  return [
    choices?.map(code).join(', '),
    isBounded && `${minimum.toLocaleString('en')} to ${maximum.toLocaleString('en')}`,
    maxItems !== undefined && `up to ${maxItems.toLocaleString('en')} items`,
    byDefault !== undefined && !Array.isArray(byDefault) && `default ${code(byDefault)}`,
  ]
    .filter(Boolean)
    .join('; ')
}

/** Descriptions are plain text, apart from code in backticks. */
const escaped = (text: string): string =>
  text.trim().replace(/`[^`]*`|[<*]/g, (found) => (found.startsWith('`') ? found : `\\${found}`))
