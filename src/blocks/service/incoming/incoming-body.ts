import { utf8 } from '../../../foundation/bytes.ts'

/** Converts a parsed request body to bytes for fingerprinting. The same body always gives the same bytes. */
export function incomingBody(body: unknown): Uint8Array {
  if (body instanceof Uint8Array) return body
  return utf8(typeof body === 'string' ? body : (JSON.stringify(body) ?? ''))
}
