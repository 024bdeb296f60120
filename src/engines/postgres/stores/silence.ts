import { DureError } from '../../../foundation/errors.ts'
import type { Host } from './host.ts'

const PROBE_MS = 2_000
/** How many probes in a row must fail. Counting them, unlike a time, is not misled by a pause of this process. */
const FAILURES_MAX = 10

/** Aborts its signal when one of the hosts stops responding. A step of a move can take any time, so it has no timeout of its own. */
export function watchForSilence(hosts: readonly Host[]): Disposable & { readonly signal: AbortSignal } {
  const silence = new AbortController()
  const timers = hosts.map((host) => {
    let failures = 0
    const onFailure = (cause: unknown): void => {
      if (++failures < FAILURES_MAX) return
      silence.abort(
        new DureError('unavailable', `the server ${host.server} has stopped responding`, {
          cause,
          retryable: true,
        }),
      )
    }
    return setInterval(
      () =>
        host
          .runner(PROBE_MS)('select')
          .then(() => (failures = 0), onFailure),
      PROBE_MS,
    )
  })
  return { signal: silence.signal, [Symbol.dispose]: () => timers.forEach(clearInterval) }
}
