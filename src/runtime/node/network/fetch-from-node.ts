import { request } from 'node:https'
import { Readable } from 'node:stream'
import { userOfToken } from '../../../foundation/caller.ts'
import { refuseClearText } from '../../../foundation/clear-text.ts'
import { DureError } from '../../../foundation/errors.ts'
import { type TlsSource, TOKEN, tlsOptions } from './tls.ts'

export interface NodeFetchInit {
  readonly signal: AbortSignal
  readonly method?: string
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: string
}

/** Sends an HTTP request to a node. It replaces `fetch`, which cannot present a client certificate. */
export type NodeFetch = (http: string, path: string, init: NodeFetchInit) => Promise<Response>

/** Uses HTTPS if `tls` is given, and authenticates as the user of `token`. With `false`, it may send that in clear text. */
export function createNodeFetch(tls?: TlsSource | false, token?: string): NodeFetch {
  // Reject a malformed token here. Otherwise `fetch` could throw an invalid-header error that contains the secret
  // token.
  if (token !== undefined && userOfToken(token) === undefined)
    throw new DureError(
      'invalid',
      'DURE_USER_TOKEN is not a token from dure user add: check that it was copied completely',
    )
  const authorization: Record<string, string> =
    token === undefined ? {} : { authorization: `Bearer ${token}` }
  return async (http, path, given) => {
    if (token !== undefined && tls === undefined) refuseClearText(TOKEN, [http])
    const init = { ...given, headers: { ...given.headers, ...authorization } }
    return tls ? fetchWith(tls, `https://${http}${path}`, init) : fetch(`http://${http}${path}`, init)
  }
}

const fetchWith = (tls: TlsSource, url: string, { body, ...init }: NodeFetchInit): Promise<Response> =>
  new Promise((resolve, reject) => {
    const asked = request(url, { ...tlsOptions(tls.current()), ...init, agent: false })
    asked.once('error', reject)
    asked.once('response', (answer) => {
      const stream = Readable.toWeb(answer) as ReadableStream<Uint8Array>
      resolve(new Response(stream, { status: answer.statusCode ?? 500 }))
    })
    asked.end(body)
  })
