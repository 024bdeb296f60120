import { type ProxyTracerProvider, trace } from '@opentelemetry/api'

const TIMEOUT_MS = 2_000

interface Timers {
  timer(delayMs: number, callback: () => void): { cancel(): void }
}

/**
 * Exports the spans buffered in this process now. An OpenTelemetry SDK exports only every few seconds, so they would be
 * lost if the process exited first. Export errors are ignored, because the SDK reports them itself.
 */
export function flushSpans(timers: Timers, timeoutMs = TIMEOUT_MS): Promise<void> {
  const registered = trace.getTracerProvider()
  // `instanceof` would fail if the SDK has its own copy of the API.
  const provider = (registered as Partial<ProxyTracerProvider>).getDelegate?.() ?? registered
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
