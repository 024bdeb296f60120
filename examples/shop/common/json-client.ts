import { DureError } from 'dure'
import { isRefusalCode, Refusal } from './refusal.ts'

/** The shop uses only idempotent methods, so callers may repeat any request. */
export type Method = 'GET' | 'PUT' | 'DELETE'

/** Sends JSON, and returns the JSON of the response. Throws a `Refusal`, or a `DureError` during an outage. */
export type JsonClient = <Body = unknown>(method: Method, path: string, body?: unknown) => Promise<Body>

/** Wraps a `fetch` function, such as `dure.service(name).fetch`. */
export function jsonClient(
  send: (path: string, init: RequestInit) => Response | Promise<Response>,
): JsonClient {
  return async (method, path, body) => {
    const response = await send(path, { method, ...(body !== undefined && { body: JSON.stringify(body) }) })
    const text = await response.text()
    if (response.ok) return JSON.parse(text)
    const isJson = response.headers.get('content-type')?.startsWith('application/json')
    const { code = '', message = text } = isJson ? JSON.parse(text) : {}
    if (isRefusalCode(code)) throw new Refusal(code, message)
    throw new DureError('unavailable', `${method} ${path} got ${response.status}: ${message}`, {
      outcome: response.status === 503 ? 'failed' : 'unknown',
      retryable: true,
    })
  }
}
