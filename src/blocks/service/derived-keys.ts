import { Buffer } from 'node:buffer'
import { createHash } from 'node:crypto'
import { types } from 'node:util'

/** Returns the idempotency key of a nested call, from a hash of the call's content. */
export type DeriveKey = (content: string) => string

const hashOf = (data: string | Uint8Array): string => createHash('sha256').update(data).digest('hex')

/** Numbers the calls that have the same content, so that each of them takes effect. */
function numbered(keyOf: (content: string, id: string) => string): DeriveKey {
  const counts = new Map<string, number>()
  return (content) => {
    counts.set(content, (counts.get(content) ?? 0) + 1)
    return keyOf(content, `${content} ${counts.get(content)}`)
  }
}

export const keysOfRequest = (key: string): DeriveKey => numbered((_, id) => hashOf(`${key} ${id}`))

/** Returns a factory for the attempts of one guarded call. Each attempt reuses the keys of the earlier ones. */
export function keysOfAttempts(outer: DeriveKey): () => DeriveKey {
  const keys: Record<string, string> = {}
  return () => numbered((content, id) => (keys[id] ??= outer(content)))
}

/** Hashes a request, without its random multipart boundary. A stream is left out, because it can be read only once. */
export async function requestContent(
  target: string,
  headers: Headers,
  body: RequestInit['body'],
): Promise<string> {
  const hash = createHash('sha256').update(target)
  const boundary = /boundary="?([^";]+)/i.exec(headers.get('content-type') ?? '')?.[1]
  for (const part of body instanceof FormData || body instanceof URLSearchParams
    ? [...body].flat()
    : [body]) {
    hash.update('\0')
    if (part instanceof Blob) for await (const chunk of part.stream()) hash.update(chunk)
    else if (typeof part === 'string' || part instanceof Uint8Array)
      hash.update(boundary ? Buffer.from(part).toString('latin1').replaceAll(boundary, '') : part)
  }
  return hash.digest('hex')
}

const omittedOfRequest = new WeakMap<DeriveKey, Map<string, readonly unknown[]>>()

/** The key of a guarded call. `onAmbiguous` is called if only class instances distinguish it from an earlier call. */
export function keyOfCall(deriveKey: DeriveKey, data: unknown, onAmbiguous: () => void): string {
  const omitted: unknown[] = []
  return keyOfContent(deriveKey, dataContent(data, omitted), omitted, onAmbiguous)
}

/** `omitted` is what the hash `content` leaves out. `onAmbiguous` is called if only that differs from an earlier call. */
export function keyOfContent(
  deriveKey: DeriveKey,
  content: string,
  omitted: readonly unknown[],
  onAmbiguous: () => void,
): string {
  if (omitted.length > 0) {
    const earlier = omittedOfRequest.get(deriveKey) ?? new Map<string, readonly unknown[]>()
    if (earlier.get(content)?.some((instance, i) => instance !== omitted[i])) onAmbiguous()
    omittedOfRequest.set(deriveKey, earlier.set(content, omitted))
  }
  return deriveKey(content)
}

/** Hashes plain data. Class instances, such as connections, are omitted, because their state differs on a retry. */
export function dataContent(data: unknown, omitted: unknown[] = []): string {
  const seen = new Set<unknown>()
  const plain = (value: unknown): unknown => {
    if (Object(value) !== value || value instanceof URLSearchParams) return String(value)
    if (types.isDate(value) || value instanceof URL) return value.toJSON()
    if (value instanceof Uint8Array) return hashOf(value)
    const fields = value instanceof Map || value instanceof Set ? [...value] : (value as object)
    const isPlain =
      Array.isArray(fields) || (Object.getPrototypeOf(value)?.constructor?.name ?? 'Object') === 'Object'
    if (!isPlain) omitted.push(value)
    if (!isPlain || seen.has(value)) return null
    seen.add(value)
    return Object.entries(fields).map(([name, field]) => [name, plain(field)])
  }
  return hashOf(JSON.stringify(plain(data)))
}
