import type { Attributes } from '@opentelemetry/api'

// OTLP JSON is built by string concatenation, because building objects for `JSON.stringify` would take longer than
// recording the span.

/** The maximum number of attributes, of events and of links per span, and of items in an array attribute. */
export const COUNT_MAX = 128
const CHARACTERS_MAX = 4_096

export const stringJson = (text: string): string => JSON.stringify(String(text).slice(0, CHARACTERS_MAX))

/**
 * Formats a time as OTLP's string of nanoseconds. The last three digits are zeros, because a JavaScript number cannot
 * hold nanosecond precision.
 */
export const timeJson = (ms: number): string => `"${Math.round(ms * 1_000)}000"`

/** Serializes span attributes as OTLP JSON. Omits values other than strings, numbers, booleans and arrays of them. */
export function attributesJson(attributes: Attributes = {}): string {
  let json = ''
  let count = 0
  for (const key in attributes) {
    const value = attributes[key]
    const field = Array.isArray(value) ? listField(value) : plainField(value)
    if (field === '') continue
    json += `${json && ','}{"key":${stringJson(key)},"value":{${field}}}`
    if (++count === COUNT_MAX) break
  }
  return `"attributes":[${json}]`
}

const listField = (values: readonly unknown[]): string =>
  `"arrayValue":{"values":[${Array.from(values.slice(0, COUNT_MAX), (value) => `{${plainField(value)}}`)}]}`

function plainField(value: unknown): string {
  if (typeof value === 'string') return `"stringValue":${stringJson(value)}`
  if (typeof value === 'boolean') return `"boolValue":${value}`
  if (typeof value !== 'number') return ''
  if (Number.isSafeInteger(value)) return `"intValue":${value}`
  return `"doubleValue":${Number.isFinite(value) ? value : `"${value}"`}`
}

/** Builds the JSON body of an OTLP export request. `scopes` maps each tracer's name to the JSON of its spans. */
export function requestJson(service: string, scopes: ReadonlyMap<string, readonly string[]>): string {
  const lists = [...scopes].map(
    ([name, spans]) => `{"scope":{"name":${stringJson(name)}},"spans":[${spans}]}`,
  )
  return `{"resourceSpans":[{"resource":{${attributesJson({ 'service.name': service })}},"scopeSpans":[${lists}]}]}`
}
