import * as fc from 'fast-check'
import type { Operation, Parameter, PathItem, Schema } from '../../src/server/http/openapi/openapi.ts'

/** A generated request, which may or may not conform to the OpenAPI document. */
export interface GeneratedRequest {
  readonly method: string
  /** Includes the percent-encoded query string. */
  readonly path: string
  readonly headers: Readonly<Record<string, string>>
  readonly body: string | undefined
  /** Whether every value matches its schema, and the request has nothing that the document does not define. */
  readonly isValid: boolean
}

interface Value {
  readonly text: string
  readonly isValid: boolean
}

const CHARACTERS_MAX = 200

/** The values that a parameter of this name had in earlier responses. They are read when a request is generated. */
export type Known = (parameter: string) => readonly string[]

/** Generates requests for one operation. About half of them are invalid. */
export function requestsOf(
  method: string,
  path: string,
  item: PathItem,
  operation: Operation,
  known: Known,
): fc.Arbitrary<GeneratedRequest> {
  const parameters = [...(item.parameters ?? []), ...(operation.parameters ?? [])]
  const values = fc.record(
    Object.fromEntries(parameters.map((parameter) => [nameOf(parameter), valueFor(parameter, known)])),
  )
  const unknown = rarely(fc.constantFrom('x', 'limits', 'Keyspace'), 8)
  return fc.tuple(values, unknown, bodyOf(operation)).map(([given, stranger, body]) => {
    let filled = path
    const query = new URLSearchParams()
    const headers: Record<string, string> = { ...body.headers }
    let isValid = body.isValid
    for (const parameter of parameters) {
      const value = given[nameOf(parameter)] ?? undefined
      if (value === undefined) continue
      if (!value.isValid) isValid = false
      if (parameter.in === 'path')
        filled = filled.replace(`{${parameter.name}}`, encodeURIComponent(value.text))
      else if (parameter.in === 'query') query.set(parameter.name, value.text)
      else headers[parameter.name.toLowerCase()] = value.text
    }
    if (stranger !== null && parameters.some((parameter) => parameter.in === 'query')) {
      query.set(stranger, '1')
      isValid = false
    }
    const search = query.size > 0 ? `?${query}` : ''
    return { method: method.toUpperCase(), path: filled + search, headers, body: body.text, isValid }
  })
}

const nameOf = (parameter: Parameter): string => `${parameter.in} ${parameter.name}`

/** True once in this many draws. */
const rarely = <Item>(item: fc.Arbitrary<Item>, onceIn: number): fc.Arbitrary<Item | null> =>
  fc.oneof({ weight: onceIn - 1, arbitrary: fc.constant(null) }, { weight: 1, arbitrary: item })

/** Absent more often than not, unless it is required. */
function valueFor(parameter: Parameter, known: Known): fc.Arbitrary<Value | null> {
  const { schema } = parameter
  const fits = textOf(withoutWaiting(parameter.name, schema))
  const wrong = textThatDoesNotFit(schema)
  const usable = (text: string): boolean =>
    parameter.in === 'header'
      ? // What HTTP itself lets through unchanged.
        /^[\x21-\x7e](?:[\x20-\x7e]*[\x21-\x7e])?$/.test(text)
      : // A path with an empty or a dotted part is another path.
        parameter.in === 'path'
        ? !['', '.', '..'].includes(text) && text.isWellFormed()
        : text.isWellFormed()
  const valid = fc.tuple(fits.filter(usable), fc.nat()).map(([text, dice]) => ({
    text: oneOf('const' in parameter.schema ? [] : known(parameter.name), dice) ?? text,
    isValid: true,
  }))
  const invalid = wrong?.filter(usable).map((text) => ({ text, isValid: false }))
  const any =
    invalid === undefined
      ? valid
      : fc.oneof({ weight: 6, arbitrary: valid }, { weight: 1, arbitrary: invalid })
  return parameter.required ? any : rarely(any, 3)
}

/** A long poll would block for the whole requested duration. */
const withoutWaiting = (name: string, schema: Schema): Schema =>
  name === 'wait_ms' ? { ...schema, maximum: schema.minimum } : schema

/** Picks one of these values half of the time, if there are any. */
const oneOf = (values: readonly string[], dice: number): string | undefined =>
  dice % 2 === 0 ? values[(dice >>> 1) % values.length] : undefined

/** A string that matches the schema of a parameter. */
function textOf(schema: Schema): fc.Arbitrary<string> {
  if (schema.const !== undefined) return fc.constant(String(schema.const))
  if (Array.isArray(schema.enum)) return fc.constantFrom(...schema.enum.map(String))
  if (schema.type === 'integer') return integerOf(schema).map(String)
  if (typeof schema.pattern === 'string') return fc.stringMatching(new RegExp(schema.pattern))
  return fc.string({
    unit: 'grapheme',
    minLength: Number(schema.minLength ?? 0),
    maxLength: Number(schema.maxLength ?? CHARACTERS_MAX),
  })
}

/** Undefined if every string matches the schema. */
function textThatDoesNotFit(schema: Schema): fc.Arbitrary<string> | undefined {
  const text = fc.string({ maxLength: 20 })
  if (schema.const !== undefined) return text.filter((one) => one.trim() !== String(schema.const))
  if (Array.isArray(schema.enum)) {
    const names = schema.enum.map(String)
    return text.filter((one) => !names.includes(one))
  }
  if (schema.type === 'integer') {
    const { minimum, maximum } = boundsOf(schema)
    return fc.oneof(
      text.filter((one) => !/^\d+$/.test(one)),
      fc.constantFrom(String(minimum - 1), String(maximum + 1), '1e3', '0x10', '1.5', '-1', ' 7'),
    )
  }
  if (typeof schema.pattern === 'string') {
    const pattern = new RegExp(schema.pattern)
    return text.filter((one) => !pattern.test(one.trim()))
  }
  const { maxLength } = schema
  if (maxLength === undefined) return undefined
  return fc.string({ minLength: Number(maxLength) + 1, maxLength: Number(maxLength) + 50 })
}

const boundsOf = (schema: Schema): { minimum: number; maximum: number } => ({
  minimum: Number(schema.minimum ?? 0),
  maximum: Number(schema.maximum ?? Number.MAX_SAFE_INTEGER),
})

function integerOf(schema: Schema): fc.Arbitrary<number> {
  const { minimum, maximum } = boundsOf(schema)
  return fc.oneof(
    fc.integer({ min: minimum, max: Math.min(maximum, minimum + 2_000) }),
    fc.constantFrom(minimum, maximum),
  )
}

interface Body {
  readonly text: string | undefined
  readonly headers: Readonly<Record<string, string>>
  readonly isValid: boolean
}

function bodyOf({ requestBody }: Operation): fc.Arbitrary<Body> {
  if (requestBody === undefined) return fc.constant({ text: undefined, headers: {}, isValid: true })
  const schema = requestBody.content['application/json']?.schema
  if (schema === undefined) {
    const types = Object.keys(requestBody.content)
    return fc
      .tuple(fc.string({ unit: 'grapheme' }), fc.constantFrom(...types))
      .map(([text, type]) => ({ text, headers: { 'content-type': type }, isValid: true }))
  }
  const headers = { 'content-type': 'application/json' }
  const valid = jsonOf(schema).map((value) => ({ text: JSON.stringify(value), headers, isValid: true }))
  // Some bodies belong to an extensible protocol, which ignores unknown fields.
  const isClosed = schema.additionalProperties === false
  const wrong = fc
    .oneof(
      // An object with unrelated field names, so that it cannot match the schema by accident.
      fc.jsonValue().filter((value) => typeof value !== 'object' || value === null || Array.isArray(value)),
      ...(isClosed ? [jsonOf(schema).map((value) => ({ ...(value as object), unexpected: true }))] : []),
    )
    .map((value) => ({ text: JSON.stringify(value), headers, isValid: false }))
  const broken = fc
    // An empty body stands for `{}` where the body is optional.
    .constantFrom(requestBody.required === false ? ' ' : '', '{', '{"a":', '\u0000', 'undefined', '[1,2')
    .map((text) => ({ text, headers, isValid: false }))
  return fc.oneof(
    { weight: 5, arbitrary: valid },
    { weight: 2, arbitrary: wrong },
    { weight: 1, arbitrary: broken },
  )
}

/** The subset of JSON Schema that the request bodies use. */
function jsonOf(schema: Schema): fc.Arbitrary<unknown> {
  const choices = (schema.anyOf ?? schema.oneOf) as readonly Schema[] | undefined
  if (choices !== undefined) return fc.oneof(...choices.map(jsonOf))
  if (Array.isArray(schema.type)) return fc.oneof(...schema.type.map((type) => jsonOf({ ...schema, type })))
  if (schema.const !== undefined) return fc.constant(schema.const)
  switch (schema.type) {
    case 'null':
      return fc.constant(null)
    case 'boolean':
      return fc.boolean()
    case 'object': {
      if (schema.properties === undefined) return fc.dictionary(fc.string(), fc.jsonValue())
      const properties = schema.properties as Readonly<Record<string, Schema>>
      const shape = Object.fromEntries(
        Object.entries(properties).map(([name, one]) => [name, jsonOf(withoutWaiting(name, one))]),
      )
      // The default of `wait_ms` can be long.
      const required = [...((schema.required ?? []) as string[]), ...('wait_ms' in shape ? ['wait_ms'] : [])]
      return fc.record(shape, { requiredKeys: [...new Set(required)] })
    }
    case 'array':
      return fc.array(jsonOf(schema.items as Schema), {
        minLength: Number(schema.minItems ?? 0),
        maxLength: 5,
      })
    case 'integer':
      return integerOf(schema)
    case 'number':
      return fc.double({
        min: Number(schema.minimum ?? -Number.MAX_VALUE),
        max: Number(schema.maximum ?? Number.MAX_VALUE),
        noNaN: true,
      })
    case 'string':
      return textOf(schema)
    case undefined:
      return fc.jsonValue()
    default:
      throw new Error(`a body of type ${String(schema.type)} is not generated yet: teach it to jsonOf`)
  }
}
