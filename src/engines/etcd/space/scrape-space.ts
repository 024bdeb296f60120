import { get as getPlain, type IncomingMessage } from 'node:http'
import { get as getSecure } from 'node:https'
import type { Endpoint } from '../options.ts'

const TIMEOUT_MS = 5_000
/** The page has about 150 KB. */
const CHARACTERS_MAX = 10_000_000

export interface Usage {
  readonly sizeBytes?: number | undefined
  /** Negative if the quota is disabled. */
  readonly quotaBytes?: number | undefined
}

/** Reads a member's size and quota from the Prometheus metrics on its client port, which need no login. */
export async function scrapeSpace({ authority, tls }: Endpoint, signal: AbortSignal): Promise<Usage> {
  const options = { ...tls, agent: false, signal: AbortSignal.any([signal, AbortSignal.timeout(TIMEOUT_MS)]) }
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    const request = tls
      ? getSecure(`https://${authority}/metrics`, options, resolve)
      : getPlain(`http://${authority}/metrics`, options, resolve)
    request.on('error', reject)
  })
  let page = ''
  for await (const chunk of response.setEncoding('utf8')) {
    page += chunk
    if (page.length > CHARACTERS_MAX) break
  }
  const read = (name: string): number | undefined =>
    Number(new RegExp(`^${name} (\\S+)\\n`, 'm').exec(page)?.[1]) || undefined
  return {
    sizeBytes: read('etcd_mvcc_db_total_size_in_bytes'),
    quotaBytes: read('etcd_server_quota_backend_bytes'),
  }
}
