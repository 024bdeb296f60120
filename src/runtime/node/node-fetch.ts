import { DureError } from '../../foundation/errors.ts'

const TIMER_MS_MAX = 2 ** 31 - 1
/** Where `fetch` keeps the dispatcher that an application may have replaced, as with a proxy or a mock. */
const GLOBAL_DISPATCHER = Symbol.for('undici.globalDispatcher.2')

interface Dispatcher {
  readonly isMockActive?: boolean | undefined
  dispatch(options: object, handler: object): boolean
}

/**
 * Turns off the two timeouts of five minutes that `fetch` has of its own, and HTTP/2. There a timeout resets only its
 * stream, so all later calls would join a connection that has died silently.
 */
function withoutOwnLimits(given: Dispatcher | undefined): Dispatcher {
  // The global one exists only once `fetch` has been called.
  const target = (): Dispatcher => given ?? Reflect.get(globalThis, GLOBAL_DISPATCHER)
  return {
    get isMockActive() {
      return target().isMockActive
    },
    dispatch: (options, handler) =>
      target().dispatch({ ...options, allowH2: false, headersTimeout: 0, bodyTimeout: 0 }, handler),
  }
}

/**
 * `fetch` with a timeout. After `timeoutMs`, the request fails with `TimeoutError`, and the reading of its body with the
 * code `timeout`.
 */
export async function nodeFetch(url: string, init: RequestInit, timeoutMs: number): Promise<Response> {
  const expired = new AbortController()
  const timeout = AbortSignal.timeout(Math.min(Math.max(1, Math.ceil(timeoutMs)), TIMER_MS_MAX))
  let hasResponse = false
  timeout.onabort = () => expired.abort(hasResponse ? lateBody() : timeout.reason)
  const signal = init.signal ? AbortSignal.any([init.signal, expired.signal]) : expired.signal
  const dispatcher = withoutOwnLimits((init as { dispatcher?: Dispatcher }).dispatcher)
  // The DOM's `RequestInit` type lacks `duplex`, which a streamed body requires.
  const response = await fetch(url, { ...init, signal, dispatcher, duplex: 'half' } as unknown as RequestInit)
  hasResponse = true
  return response
}

const lateBody = (): DureError =>
  new DureError('timeout', 'the body of the response was not read in time: pass a longer timeoutMs', {
    outcome: 'unknown',
  })
