import { type Backoff, backoffMs } from '../../foundation/backoff.ts'
import { type BlockContext, pause, unlessAborted } from './block-context.ts'
import { hasCode } from './classify-error.ts'
import { errorText } from './error-text.ts'
import { type IdleProbe, logOf, monitorOf } from './monitor.ts'

const POLL_BACKOFF: Backoff = { firstMs: 5, maxMs: 250 }

/**
 * Waits until no worker of this client has work that is due or in flight, for at most `timeoutMs`. One worker may create
 * work for another that was just found idle, so all are probed again until none has made progress between two rounds.
 */
export async function awaitIdle(context: BlockContext, timeoutMs: number): Promise<void> {
  const { idleProbes } = monitorOf(context)
  const ended = new AbortController()
  const { signal } = ended
  // The deadline may be further away than a timer can wait.
  const isLimited = timeoutMs < 2 ** 31
  const timer = isLimited ? context.runtime.timer(timeoutMs, () => ended.abort()) : undefined
  let before = new Map<IdleProbe, string | undefined>()
  for (;;) {
    const probes = [...idleProbes]
    const marks = await Promise.all(probes.map((probe) => pollUntilIdle(context, probe, signal)))
    if (signal.aborted) {
      for (const [at, { where }] of probes.entries()) {
        if (marks[at] !== undefined) continue
        const message = `${where}: close ran out of time before this worker was idle, and leaves the remaining work to the next one`
        logOf(context).warn({ event: 'close-not-idle', where }, message)
      }
      return
    }
    const isUnchanged = probes.every((probe, at) => before.get(probe) === marks[at])
    if (isUnchanged && [...idleProbes].every((probe) => probes.includes(probe))) return timer?.cancel()
    before = new Map(probes.map((probe, at) => [probe, marks[at]]))
  }
}

/** Returns the worker's mark of progress, or undefined if the signal has fired or the worker was closed. */
async function pollUntilIdle(
  context: BlockContext,
  probe: IdleProbe,
  signal: AbortSignal,
): Promise<string | undefined> {
  const { where } = probe
  for (let polls = 0; !signal.aborted && monitorOf(context).idleProbes.has(probe); polls++) {
    try {
      const mark = await unlessAborted(probe.ifIdle(), signal)
      if (mark !== undefined) return mark
    } catch (err) {
      if (signal.aborted || hasCode(err, 'closed')) break
      const message = `${where}: close cannot find out whether this worker is idle, and keeps trying: ${errorText(err)}`
      logOf(context).warnOnce({ event: 'close-not-idle', where, err }, message, `idle ${where}`)
    }
    await pause(context.runtime, backoffMs(POLL_BACKOFF, polls), signal)
  }
  return undefined
}
