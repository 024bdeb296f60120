import { isStream } from './request.ts'

const REDIRECT_STATUSES: ReadonlySet<number> = new Set([301, 302, 303, 307, 308])
const BODY_HEADERS = [
  'content-encoding',
  'content-language',
  'content-length',
  'content-location',
  'content-type',
]
const ORIGIN_HEADERS = ['authorization', 'cookie', 'host', 'proxy-authorization']

/** Whether a client follows this status with the same method and body. */
export const repeatsRequest = (status: number, method: string | undefined): boolean =>
  REDIRECT_STATUSES.has(status) && (status > 303 || (status < 303 && method !== 'POST'))

/** Returns the request with which the Fetch standard follows a redirect, or undefined for any other response. */
export function redirectOf(
  url: string,
  init: RequestInit,
  response: Response,
): [string, RequestInit] | undefined {
  const { status } = response
  const location = response.headers.get('location')
  if (!REDIRECT_STATUSES.has(status) || location === null) return undefined
  const target = new URL(location, url)
  if (!/^https?:$/.test(target.protocol)) throw new TypeError('it redirects to a URL that is not HTTP')
  const headers = new Headers(init.headers)
  if (target.origin !== new URL(url).origin) for (const name of ORIGIN_HEADERS) headers.delete(name)
  if (!repeatsRequest(status, init.method)) {
    for (const name of BODY_HEADERS) headers.delete(name)
    return [target.href, { ...init, headers, method: 'GET', body: null }]
  }
  if (isStream(init.body)) throw new TypeError('it redirects, and a streamed body cannot be sent twice')
  return [target.href, { ...init, headers }]
}
