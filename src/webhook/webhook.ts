import { unescape as percentDecoded } from 'node:querystring'
import { DureError } from '../foundation/errors.ts'
import { describedType } from '../foundation/text/described.ts'
import type { Trouble } from '../foundation/trouble.ts'
import { warn } from '../runtime/node/warn.ts'
import { bodyOf, type CountedTrouble } from './format.ts'

/** The minimum interval between webhook requests. Problems that occur in between are batched into the next request. */
const THROTTLE_MS = 60_000
const TIMEOUT_MS = 10_000
const RETRY_MS = [1_000, 5_000, 25_000]

/**
 * Creates an `onTrouble` handler that posts alerts to a webhook as JSON. The body has a `text` field, which Slack,
 * Mattermost and Google Chat display, and a machine-readable `troubles` list. The first alert is sent at once, and
 * those that follow within a minute are batched into one request.
 *
 * ```ts
 * await orders.subscribe('payment', charge, { onTrouble: webhook('https://hooks.example.com/payments') })
 * ```
 */
export function webhook(url: string | URL): (trouble: Trouble) => void {
  const target = URL.canParse(String(url)) ? new URL(url) : undefined
  if (target === undefined || !/^https?:$/.test(target.protocol)) {
    // The URL is not shown, because its path is often the secret.
    const found =
      target === undefined ? describedType(url) : `a URL with the scheme ${target.protocol.slice(0, -1)}`
    throw new DureError('invalid', `the webhook is ${found}: pass a URL that begins with https:// or http://`)
  }
  const waiting = new Map<string, CountedTrouble>()
  let isQuiet = false
  const send = (): void => {
    isQuiet = waiting.size > 0
    if (!isQuiet) return
    void post(target, [...waiting.values()])
    waiting.clear()
    setTimeout(send, THROTTLE_MS).unref()
  }
  return ({ kind, where, error, jobName }) => {
    // Unsent reports with the same `name` are merged, keeping only the last error. Different cluster alerts must not be
    // merged, because each is raised only once and would be lost. So their `name` includes the error text.
    const name = `${kind} ${where} ${kind === 'cluster' ? error : ''}`
    const count = (waiting.get(name)?.count ?? 0) + 1
    // Reinsert, so that the most recent trouble comes last.
    waiting.delete(name)
    waiting.set(name, { kind, where, error, jobName, count })
    if (!isQuiet) send()
  }
}

/**
 * Builds the arguments for `fetch`. Credentials move from the URL to a header, because `fetch` rejects a URL that
 * contains them.
 */
export function requestOf(target: URL, troubles: readonly CountedTrouble[]): readonly [string, RequestInit] {
  const url = new URL(target)
  const user = Buffer.from(percentDecoded(`${url.username}:${url.password}`)).toString('base64')
  url.username = url.password = ''
  const headers = {
    'content-type': 'application/json',
    ...(url.href !== target.href && { authorization: `Basic ${user}` }),
  }
  return [url.href, { method: 'POST', headers, body: bodyOf(troubles) }]
}

async function post(url: URL, troubles: readonly CountedTrouble[]): Promise<void> {
  const [address, init] = requestOf(url, troubles)
  let problem = ''
  for (const retryMs of [0, ...RETRY_MS]) {
    if (retryMs > 0) await new Promise((resolve) => setTimeout(resolve, retryMs))
    try {
      const signal = AbortSignal.timeout(TIMEOUT_MS)
      const response = await fetch(address, { ...init, signal })
      await response.body?.cancel()
      if (response.ok) {
        // `fetch` follows most redirects with a GET, without the body. Some receivers redirect only after they have
        // handled the POST, so a retry could repeat the alert.
        if (response.redirected) {
          const message = `the webhook at ${url.host} redirects, so the alert may be lost: use its final URL`
          warn(new DureError('invalid', message))
        }
        return
      }
      problem = `it responded with the status ${response.status}`
    } catch (error) {
      problem = String(error)
    }
  }
  warn(new DureError('unavailable', `could not report trouble to the webhook at ${url.host}: ${problem}`))
}
