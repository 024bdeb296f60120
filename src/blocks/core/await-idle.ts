import { type Backoff, backoffMs } from '../../foundation/backoff.ts'
import { type BlockContext, pause, unlessAborted } from './block-context.ts'
import { hasCode } from './classify-error.ts'
import { errorText } from './error-text.ts'
import { type IdleProbe, logOf, monitorOf } from './monitor.ts'

const POLL_BACKOFF: Backoff = { firstMs: 5, maxMs: 250 }

/** Records that due work was postponed only to poll for its predecessor, so that it does not count as delayed. */
export function expectRecheck(context: BlockContext, atMs: number): void {
  const monitor = monitorOf(context)
  monitor.recheckAtMs = Math.max(monitor.recheckAtMs, Math.ceil(atMs))
}

/**
 * Waits until no worker of this client has work that is due or in flight, for at most `timeoutMs`. One worker may create
 * work for another that was just found idle, so all are probed again until none has made progress between two rounds.
 * Returns false if the time ran out.
 */
export async function awaitIdle(context: BlockContext, timeoutMs: number): Promise<boolean> {
  const { idleProbes } = monitorOf(context)
  const ended = new AbortController()
  const { signal } = ended
  // The deadline may be further away than a timer can wait.
  const isLimited = timeoutMs < 2 ** 31
  const timer = isLimited ? context.runtime.timer(timeoutMs, () => ended.abort()) : undefined
  const sinceMs = context.runtime.clock.wallMs()
  monitorOf(context).idleWaitSinceMs = sinceMs
  let before = new Map<IdleProbe, string | undefined>()
  for (;;) {
    const probes = [...idleProbes]
    const startMs = context.runtime.clock.wallMs()
    const marks = await Promise.all(probes.map((probe) => pollUntilIdle(context, probe, sinceMs, signal)))
    if (signal.aborted) {
      for (const [at, { where }] of probes.entries()) {
        if (marks[at] !== undefined) continue
        const message = `${where}: close ran out of time before this worker was idle, and leaves the remaining work to the next one`
        logOf(context).warn({ event: 'close-not-idle', where }, message)
      }
      return false
    }
    const isUnchanged = probes.every((probe, at) => before.get(probe) === marks[at])
    const { recheckAtMs } = monitorOf(context)
    if (recheckAtMs > startMs) await pause(context.runtime, Math.max(1, recheckAtMs - startMs), signal)
    else if (isUnchanged && [...idleProbes].every((probe) => probes.includes(probe))) {
      timer?.cancel()
      return true
    }
    before = new Map(probes.map((probe, at) => [probe, marks[at]]))
  }
}

/** Returns the worker's mark of progress, or undefined if the signal has fired or the worker was closed. */
async function pollUntilIdle(
  context: BlockContext,
  probe: IdleProbe,
  sinceMs: number,
  signal: AbortSignal,
): Promise<string | undefined> {
  const { where } = probe
  for (let polls = 0; !signal.aborted && monitorOf(context).idleProbes.has(probe); polls++) {
    try {
      const mark = await unlessAborted(probe.ifIdle(sinceMs), signal)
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
