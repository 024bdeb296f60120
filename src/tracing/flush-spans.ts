import { ProxyTracerProvider, trace } from '@opentelemetry/api'

const TIMEOUT_MS = 2_000

interface Timers {
  timer(delayMs: number, callback: () => void): { cancel(): void }
}

/**
 * Flushes the spans buffered in this process. An SDK exports every few seconds, so a process that exits earlier would
 * lose them. A failed export is ignored here: the SDK reports it, and nothing else has failed.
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
