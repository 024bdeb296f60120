// Asks the node in this pod.
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { get } from 'node:https'
import { text } from 'node:stream/consumers'
import { CERTIFICATES, HTTP_PORT } from './pod.mjs'

/** Resolves to the response, whatever its status. `options` are those of `https.get`. */
export async function send(path, options) {
  const [ca, cert, key] = ['authority.crt', 'client.crt', 'client.key'].map((name) =>
    readFileSync(`${CERTIFICATES}/${name}`),
  )
  const sent = get({ host: '127.0.0.1', port: HTTP_PORT, path, ca, cert, key, agent: false, ...options })
  const [response] = await once(sent, 'response')
  return { status: response.statusCode, body: await text(response) }
}

/** Resolves to the JSON of a successful response. */
export async function ask(path) {
  const { status, body } = await send(path, { signal: AbortSignal.timeout(5_000) })
  if (status !== 200) throw new Error(`${path} responded with ${status}: ${body}`)
  return JSON.parse(body)
}
