import { request } from 'node:https'
import { Readable } from 'node:stream'
import { userOfToken } from '../../foundation/caller.ts'
import { DureError } from '../../foundation/errors.ts'
import { type TlsSource, tlsOptions } from '../../runtime/node/network/tls.ts'

/** Sends an HTTP request to a node. It replaces `fetch`, which cannot present a client certificate. */
export type NodeFetch = (
  http: string,
  path: string,
  signal: AbortSignal,
  method?: 'POST',
) => Promise<Response>

/** Uses HTTPS if `tls` is given, and authenticates as the user of `token`. */
export function createNodeFetch(tls?: TlsSource, token?: string): NodeFetch {
  // Reject a malformed token here. Otherwise `fetch` could throw an invalid-header error that contains the secret
  // token.
  if (token !== undefined && userOfToken(token) === undefined)
    throw new DureError(
      'invalid',
      'DURE_USER_TOKEN is not a token from dure user add: check that it was copied completely',
    )
  const headers: Record<string, string> = token === undefined ? {} : { authorization: `Bearer ${token}` }
  if (tls !== undefined) return fetchWith(tls, headers)
  return (http, path, signal, method) =>
    fetch(`http://${http}${path}`, { signal, headers, method: method ?? 'GET' })
}

const fetchWith =
  (tls: TlsSource, headers: Readonly<Record<string, string>>): NodeFetch =>
  (http, path, signal, method) =>
    new Promise((resolve, reject) => {
      const asked = request(`https://${http}${path}`, {
        ...tlsOptions(tls.current()),
        signal,
        method,
        headers,
        agent: false,
      })
      asked.once('error', reject)
      asked.once('response', (answer) => {
        const body = Readable.toWeb(answer) as ReadableStream<Uint8Array>
        resolve(new Response(body, { status: answer.statusCode ?? 500 }))
      })
      asked.end()
    })
