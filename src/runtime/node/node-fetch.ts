/**
 * `fetch` with a timeout; plain `fetch` waits five minutes for a response. After `timeoutMs`, the request or the
 * reading of its body fails with `TimeoutError`.
 */
export function nodeFetch(url: string, init: RequestInit, timeoutMs: number): Promise<Response> {
  const timeout = AbortSignal.timeout(Math.max(1, Math.ceil(timeoutMs)))
  const signal = init.signal ? AbortSignal.any([init.signal, timeout]) : timeout
  // The DOM's `RequestInit` type lacks `duplex`, which a streamed body requires.
  return fetch(url, { ...init, signal, duplex: 'half' } as RequestInit)
}
