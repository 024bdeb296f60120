import { trace } from '@opentelemetry/api'

/** The global through which all copies of OpenTelemetry's API share the SDK. */
const SHARED_API = Symbol.for('opentelemetry.js.api.1')

/** Returns a warning if the SDK uses an older API than Dure does, because the newer API silently ignores that SDK. */
export function apiMismatch(): string | undefined {
  const shared = Reflect.get(globalThis, SHARED_API) as { version: string; trace?: unknown } | undefined
  if (shared?.trace === undefined || shared.trace === trace.getTracerProvider()) return undefined
  return `Dure's spans are not recorded, because the SDK uses @opentelemetry/api@${shared.version} and Dure has a newer copy: install one version for both`
}
