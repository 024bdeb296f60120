import { DureError } from '../../foundation/errors.ts'
import type { Logger } from '../../foundation/logger.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import type { Runtime } from '../../runtime/runtime.ts'
import type { Monitor } from './monitor.ts'

/** What blocks need of a `Runtime`: time and chance, so that a simulation decides both. */
export interface BlockRuntime extends Pick<Runtime, 'clock' | 'random' | 'timer'> {
  /** Runs a function after this turn, sooner than the shortest timer. */
  readonly soon?: Runtime['soon']
  /** Of this process, for people who ask who holds a lock. */
  readonly name?: string
  /** The default logger. A simulated runtime has none. */
  readonly logger?: Logger | undefined
  /** Stores errors without their stacks. A stack holds paths of the machine, so a seed would not reproduce a simulated run elsewhere. */
  readonly omitsStacks?: boolean
  /** HTTP, for services that call each other. The whole exchange, its body too, ends as `TimeoutError` after `timeoutMs`. */
  readonly fetch?: (url: string, init: RequestInit, timeoutMs: number) => Promise<Response>
}

/** What every block stands on. */
export interface BlockContext {
  readonly store: KeyValueStore
  readonly runtime: BlockRuntime
  /** Whether spans are made also where the caller has no trace. */
  readonly isTraced?: boolean
  /** Use `logOf` and `monitorOf`, which also work without it. */
  readonly monitor?: Monitor
  /** How long the claims of this process outlive its last keep-alive; see `open`. */
  readonly livenessTimeoutMs?: number | undefined
}

/** Settles after `delayMs`; rejects as `aborted` when the signal fires before. */
export function sleep(runtime: BlockRuntime, delayMs: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    if (signal?.aborted) return reject(aborted(signal))
    const onAbort = (): void => {
      timer.cancel()
      reject(aborted(signal))
    }
    const timer = runtime.timer(delayMs, () => {
      signal?.removeEventListener('abort', onAbort)
      resolve()
    })
    signal?.addEventListener('abort', onAbort, { once: true })
  })
}

/** Resolves after `delayMs`, or as soon as the signal fires. */
export const pause = (runtime: BlockRuntime, delayMs: number, signal?: AbortSignal): Promise<void> =>
  // `sleep` rejects only for the signal, which the caller checks.
  sleep(runtime, delayMs, signal).catch(() => undefined)

/** What a call ends with whose signal fired; `failed` where nothing was sent that may have an effect. */
export const aborted = (signal: AbortSignal | undefined): DureError =>
  new DureError('aborted', 'the signal of this call was aborted', { cause: signal?.reason })

/** Rejects with the reason of the signal as soon as it fires, whatever becomes of `work`. */
export function unlessAborted<Value>(work: Promise<Value>, signal: AbortSignal | undefined): Promise<Value> {
  if (signal === undefined) return work
  return new Promise((resolve, reject) => {
    const onAbort = (): void => reject(signal.reason)
    if (signal.aborted) onAbort()
    signal.addEventListener('abort', onAbort, { once: true })
    work.then(resolve, reject).finally(() => signal.removeEventListener('abort', onAbort))
  })
}
