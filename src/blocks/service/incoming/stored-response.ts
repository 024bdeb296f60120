import { limits } from '../../../ports/key-value/limits.ts'

/** HTTP headers as name-value pairs. Names are in lower case, and repeat if a header has several values. */
export type HeaderList = readonly (readonly [string, string])[]

export interface StoredResponse {
  readonly status: number
  readonly headers: HeaderList
  /** The names of the headers that were set by earlier middleware and then removed by the handler. */
  readonly removed?: readonly string[] | undefined
  readonly body: Uint8Array
}

/** A response that cannot be stored exactly, and so cannot be replayed. Retries of its request get a 409. */
export interface Unreplayable {
  readonly status: number
  /** Completes the sentence "its response cannot be replayed, because …". */
  readonly reason: string
}

export type HandlerResponse = StoredResponse | Unreplayable

/** The largest response body that can be stored for replay. A larger body is not buffered either. */
export const RESPONSE_BYTES_MAX = limits.valueBytesMax

export const unreplayableBecause = {
  unidentified: 'its caller was not identified',
  tooLarge: 'it was too large to store',
  interrupted: 'it was interrupted before its end',
  missing: 'the handler failed to produce one',
  bypassed: 'it was written directly to the connection',
  wrongLength: 'its length differs from its content-length header',
  trailers: 'it has trailers',
} as const

/** Headers that belong to one transmission of a response, and are therefore not stored. */
const TRANSMISSION_HEADERS: ReadonlySet<string> = new Set([
  'connection',
  'content-length',
  'date',
  'keep-alive',
  'transfer-encoding',
])

const valuesOf = (headers: HeaderList, wanted: string): string[] =>
  headers.filter(([name]) => name === wanted).map(([, value]) => value)

/**
 * Strips the `earlier` headers, which middleware set before the handler ran, from a response. They are not stored
 * because that middleware runs again for a retry and may set different values, such as another CORS origin or request
 * id.
 */
export function withoutEarlierHeaders(response: StoredResponse, earlier: HeaderList): StoredResponse {
  const removed = [...new Set(earlier.map(([name]) => name))].filter((name) => {
    const values = valuesOf(response.headers, name)
    return name === 'set-cookie'
      ? valuesOf(earlier, name).some((cookie) => !values.includes(cookie))
      : values.length === 0
  })
  const headers = response.headers.filter(([name, value]) => {
    if (TRANSMISSION_HEADERS.has(name)) return false
    const before = valuesOf(earlier, name)
    if (name === 'set-cookie') return removed.includes(name) || !before.includes(value)
    return before.length === 0 || before.join('\n') !== valuesOf(response.headers, name).join('\n')
  })
  return { ...response, headers, removed: removed.length === 0 ? undefined : removed }
}

/**
 * Merges a stored response with the `earlier` headers, which middleware set for this request before the handler.
 * Cookies from both are kept. For any other header, the stored value wins.
 */
export function withEarlierHeaders(response: StoredResponse, earlier: HeaderList): StoredResponse {
  const { status, headers, removed = [], body } = response
  const kept = earlier.filter(([name, value]) => {
    const values = valuesOf(headers, name)
    if (removed.includes(name) || name === 'content-length') return false
    return name === 'set-cookie' ? !values.includes(value) : values.length === 0
  })
  return { status, headers: [...kept, ...headers], body }
}

/** Converts the result of `getHeaders()` of Node.js or Fastify. */
export const headerList = (
  headers: Readonly<Record<string, number | string | readonly string[] | undefined>>,
): HeaderList =>
  Object.entries(headers).flatMap(([name, value]) =>
    [value ?? []].flat().map((each) => [name, String(each)] as const),
  )
