import { randomBytes } from 'node:crypto'

const INTERVAL_MS = 1_000
const TIMEOUT_MS = 5_000
const RANDOM_BYTES = 1_024
/**
 * The largest tolerated difference between the tracer's clock and the wall clock, which has millisecond resolution. A
 * larger difference means that the wall clock was adjusted, or that the machine slept.
 */
const DRIFT_MS_MAX = 5

/** Creates a tracer's dependencies on Node: a clock, a random ID generator, and an HTTP client that posts to `url`. */
export function nodeTracingHost(url: URL, headers: Readonly<Record<string, string>>) {
  let originMs = Date.now() - performance.now()
  let digits = ''
  let used = 0
  return {
    nowMs: () => originMs + performance.now(),
    monotonicMs: () => performance.now(),
    randomHex(count: number): string {
      if (used + count > digits.length) [digits, used] = [randomBytes(RANDOM_BYTES).toString('hex'), 0]
      return digits.slice(used, (used += count))
    },
    post: (body: string) => post(url, headers, body),
    warn: (message: string) => process.emitWarning(`Dure cannot send spans to ${url.origin}: ${message}`),
    repeat(callback: () => void): () => void {
      const timer = setInterval(() => {
        const foundMs = Date.now() - performance.now()
        if (Math.abs(foundMs - originMs) > DRIFT_MS_MAX) originMs = foundMs
        callback()
      }, INTERVAL_MS).unref()
      process.once('beforeExit', callback)
      return () => {
        clearInterval(timer)
        process.off('beforeExit', callback)
      }
    },
  }
}

async function post(url: URL, given: Readonly<Record<string, string>>, body: string): Promise<number> {
  const { request } = await (url.protocol === 'https:' ? import('node:https') : import('node:http'))
  const headers = { ...given, 'content-type': 'application/json' }
  return new Promise((resolve, reject) => {
    const sent = request(url, { method: 'POST', headers, timeout: TIMEOUT_MS }, (response) => {
      response.on('error', reject).resume()
      resolve(response.statusCode!)
    })
    // Fall back to the error code: Node leaves the message empty if it failed to connect to a host with several
    // addresses.
    sent.on('error', (error: NodeJS.ErrnoException) => reject(new Error(error.message || error.code)))
    sent.once('timeout', () => sent.destroy(new Error('no response in time')))
    sent.end(body)
  })
}
