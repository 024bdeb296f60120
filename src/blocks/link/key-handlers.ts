import { type BlockContext, pause } from '../block-context.ts'
import { BackgroundTask } from '../core/background-task.ts'
import { logOf } from '../core/monitor.ts'
import { type Backoff, backoffMs, hasCode } from '../core/retry-policy.ts'
import { errorText } from '../trouble/error-text.ts'

export interface KeyHandlerOptions {
  readonly context: BlockContext
  /** Names the link in messages and in health reports: `catalogue to us`. */
  readonly name: string
  /** Completes "cannot …" in messages. */
  readonly action: string
  readonly signal: AbortSignal
  /** May be called twice for a change, and for several keys at once. */
  readonly handle: (key: Uint8Array) => Promise<unknown>
  /** Since when the oldest key is being handled, and why it failed last; without arguments when all are done. */
  readonly told?: (sinceMs?: number, problem?: string) => void
}

/** The other cluster may be far away, so this many keys are in flight at once. */
const IN_FLIGHT_MAX = 64
/** Bounds memory during an outage: further keys wait in the store. */
const FAILED_KEYS_MAX = 10_000
const BAD_KEY_BACKOFF: Backoff = { firstMs: 250, maxMs: 2_000 }

interface FailedKey {
  readonly key: Uint8Array
  readonly sinceMs: number
  readonly error: unknown
  /** Orders the retries: the key that failed longest ago is first. */
  readonly sequence: number
}

/** The key itself is the cause: it is too long, or its tag is malformed. */
const isBadKey = (error: unknown): boolean => hasCode(error, 'invalid') || hasCode(error, 'corrupt')

/** Handles keys concurrently. A key that fails is set aside and retried in the background, so that it holds up no other key. */
export class KeyHandlers {
  readonly #options: KeyHandlerOptions
  readonly #task: BackgroundTask
  /** First attempts in flight, with their start times, the oldest first. */
  readonly #running = new Map<Promise<unknown>, number>()
  /** By key, the oldest first. */
  readonly #failed = new Map<string, FailedKey>()
  #sequence = 0
  #retrying: Promise<void> | undefined

  constructor(options: KeyHandlerOptions) {
    const { context, name, action } = options
    this.#options = options
    this.#task = new BackgroundTask(context, {
      where: `link ${name}`,
      action,
      worker: { kind: 'link', name },
    })
  }

  /** Resolves when the first attempt has started. */
  async start(key: Uint8Array): Promise<void> {
    const { context, signal } = this.#options
    while (this.#failed.size >= FAILED_KEYS_MAX && !signal.aborted) {
      await pause(context.runtime, BAD_KEY_BACKOFF.firstMs, signal)
    }
    while (this.#running.size >= IN_FLIGHT_MAX) await Promise.race(this.#running.keys())
    const sinceMs = context.runtime.clock.wallMs()
    const running: Promise<unknown> = this.#attempt(key, sinceMs).then(() => {
      this.#running.delete(running)
      this.#report()
    })
    this.#running.set(running, sinceMs)
    this.#report()
  }

  /** Waits for the first attempts in flight. True if every key so far has been handled. */
  async settled(): Promise<boolean> {
    await Promise.all(this.#running.keys())
    return this.#failed.size === 0
  }

  /** Call it after the signal has fired. */
  async close(): Promise<void> {
    await this.settled()
    await this.#retrying
    this.#task.close()
  }

  /** Resolves to the failure, if there is one. */
  async #attempt(key: Uint8Array, sinceMs: number): Promise<FailedKey | undefined> {
    const id = key.join()
    const before = this.#failed.get(id)
    try {
      await this.#options.handle(key)
      // A failure that was recorded in the meantime may belong to a later change.
      if (this.#failed.get(id) === before) this.#failed.delete(id)
      return undefined
    } catch (error) {
      const failed = { key, error, sinceMs: before?.sinceMs ?? sinceMs, sequence: this.#sequence++ }
      this.#failed.set(id, failed)
      if (this.#options.signal.aborted) return failed
      if (isBadKey(error)) this.#logBadKey(failed)
      this.#retrying ??= this.#retryAll(failed)
      return failed
    }
  }

  async #retryAll(first: FailedKey): Promise<void> {
    const { context, signal } = this.#options
    let failures = [first]
    for (let round = 1; ; round++) {
      const outage = failures.find(({ error }) => !isBadKey(error))
      if (outage === undefined) this.#task.succeeded()
      if (this.#failed.size === 0 || signal.aborted) break
      if (failures.length > 0) {
        const { random } = context.runtime
        const delayMs = outage ? this.#task.failed(outage.error) : backoffMs(random, round, BAD_KEY_BACKOFF)
        // Other keys are waiting behind a batch that failed only in part.
        const isPartial = failures.length < Math.min(this.#failed.size, IN_FLIGHT_MAX)
        await pause(context.runtime, isPartial ? Math.min(delayMs, BAD_KEY_BACKOFF.firstMs) : delayMs, signal)
        if (signal.aborted) break
      }
      const batch = [...this.#failed.values()].sort((a, b) => a.sequence - b.sequence).slice(0, IN_FLIGHT_MAX)
      const ended = await Promise.all(batch.map(({ key, sinceMs }) => this.#attempt(key, sinceMs)))
      failures = ended.filter((failed) => failed !== undefined)
      this.#report()
    }
    this.#retrying = undefined
  }

  #logBadKey({ key, error }: FailedKey): void {
    const { context, name } = this.#options
    const [where, shown] = [`link ${name}`, new TextDecoder().decode(key).slice(0, 100)]
    logOf(context).warnOnce(
      { event: 'link-key-failed', where, key: shown, err: error },
      `${where}: cannot copy the key ${JSON.stringify(shown)}; other keys continue: ${errorText(error)}`,
    )
  }

  #report(): void {
    const { told } = this.#options
    const [failed] = this.#failed.values()
    const [runningSinceMs] = this.#running.values()
    told?.(failed?.sinceMs ?? runningSinceMs, failed && errorText(failed.error))
  }
}
