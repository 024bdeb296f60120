import { text, utf8 } from '../../foundation/bytes.ts'
import { described } from '../../foundation/text/described.ts'
import { redactPasswords } from '../../foundation/text/redact.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { parseRow } from '../core/rows/parse-row.ts'

export const SERVICES = '+service\0'

/** A registered process of a service. */
export interface Instance {
  readonly id: string
  readonly url: string
  /** The name of the process, for display. */
  readonly by: string
  /** When the instance registered, in milliseconds since the Unix epoch, by the clock of its process. */
  readonly since: number
}

export const instanceKey = (service: string, id: string): Uint8Array => utf8(`${SERVICES}${service}\0${id}`)

export const instancesRange = (service: string) => prefixRange(utf8(`${SERVICES}${service}\0`))

export const instanceIdOf = (key: Uint8Array): string => text(key).split('\0')[2] ?? ''

export const encodeInstance = ({ url, by, since }: Instance): Uint8Array =>
  utf8(JSON.stringify({ url, by, since }))

export function readInstance(key: Uint8Array, value: Uint8Array): Instance {
  const { url, by, since } = parseRow<Instance>(key, value, (row) => URL.canParse(row.url))
  return { id: instanceIdOf(key), url: withoutCredentials(url), by, since }
}

/**
 * Removes the user name and password from an instance's URL. `register` rejects such URLs, but earlier Dure versions
 * stored them.
 */
export function withoutCredentials(address: string): string {
  const url = new URL(address)
  return url.username === '' && url.password === '' ? address : url.origin + url.pathname
}

/** Redacts the query and the fragment of a URL or a path, which often hold a token. */
export const withoutQuery = (url: string): string => url.replace(/([?#]).*/s, '$1***')

/**
 * Formats a URL for an error message, without credentials and query. Because the URL may be malformed, everything before the last
 * `@` is redacted.
 */
export const describedUrl = (url: unknown): string =>
  described(typeof url === 'string' ? withoutQuery(redactPasswords(url.replace(/^.*@/s, '***@'))) : url)
