import { DureError } from '../../foundation/errors.ts'
import type { BlockRuntime } from './block-context.ts'
import { TIMEOUT_MS_MAX } from './failure-policy.ts'
import { DEFAULT_TIMEOUT_MS } from './handler-run.ts'

/** Work that a shutdown stops waiting for. */
export interface Interruptible {
  interrupt(reason: DureError): void
}

interface DecodingLimits {
  readonly timeoutMs: number | undefined
  readonly graceMs: number
  /** Contains the decoding for as long as it is awaited. */
  readonly running?: Set<Interruptible>
}

/**
 * Awaits an asynchronous `decode` or schema before a handler starts, and rejects with `timeout` if it hangs.
 *
 * It has its own `timeoutMs`, so it takes no time from the handler. A handler that has timed out keeps its concurrency slot for
 * `graceMs`, and so does a decoder. A decoder has no claim to fence off, so its result is still used until then.
 */
export function awaitDecoding<Data>(
  runtime: BlockRuntime,
  decoding: Promise<Data>,
  { timeoutMs = DEFAULT_TIMEOUT_MS, graceMs, running }: DecodingLimits,
): Promise<Data> {
  return new Promise((resolve, reject) => {
    const end = (): void => {
      timer?.cancel()
      running?.delete(work)
    }
    const interrupt = (reason: unknown): void => {
      end()
      reject(reason)
    }
    const timeOut = (): void => {
      const message = `the data was not decoded and validated within the timeoutMs of ${timeoutMs} ms and a grace period of ${graceMs} ms: give the requests of the decoder or schema a timeout, or raise timeoutMs`
      interrupt(new DureError('timeout', message))
    }
    const work = { interrupt }
    const timer =
      timeoutMs === Infinity
        ? undefined
        : runtime.timer(Math.min(timeoutMs + graceMs, TIMEOUT_MS_MAX), timeOut)
    running?.add(work)
    decoding.then((data) => {
      end()
      resolve(data)
    }, interrupt)
  })
}
