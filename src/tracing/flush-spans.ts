import { ProxyTracerProvider, trace } from '@opentelemetry/api'

const TIMEOUT_MS = 2_000

interface Timers {
  timer(delayMs: number, callback: () => void): { cancel(): void }
}

/**
 * Sends the spans that wait in this process. An SDK sends them every few seconds, and those of a process that ends before that would be lost.
 * Where they go may be out of reach: the SDK says so, and nothing else has failed.
 */
export function flushSpans(timers: Timers, timeoutMs = TIMEOUT_MS): Promise<void> {
  const registered = trace.getTracerProvider()
  const provider = registered instanceof ProxyTracerProvider ? registered.getDelegate() : registered
  return new Promise((resolve) => {
    if (!('forceFlush' in provider) || typeof provider.forceFlush !== 'function') return resolve()
    const late = timers.timer(timeoutMs, resolve)
    const sent = (): void => {
      late.cancel()
      resolve()
    }
    Promise.resolve(provider.forceFlush()).then(sent, sent)
  })
}
