const TIMER_MS_MAX = 2 ** 31 - 1

/**
 * `fetch` with a timeout; plain `fetch` waits five minutes for a response. After `timeoutMs`, the request or the
 * reading of its body fails with `TimeoutError`.
 */
export function nodeFetch(url: string, init: RequestInit, timeoutMs: number): Promise<Response> {
  const timeout = AbortSignal.timeout(Math.min(Math.max(1, Math.ceil(timeoutMs)), TIMER_MS_MAX))
  const signal = init.signal ? AbortSignal.any([init.signal, timeout]) : timeout
  // The DOM's `RequestInit` type lacks `duplex`, which a streamed body requires.
  return fetch(url, { ...init, signal, duplex: 'half' } as RequestInit)
}
