import { BackgroundTask } from '../core/background-task.ts'
import { type BlockContext, pause } from '../core/block-context.ts'
import { errorText } from '../core/error-text.ts'
import { logMalformed } from '../core/rows/parse-row.ts'
import { combineBacklogs, NO_BACKLOG } from './backlog.ts'
import { ChangeReader, type Origin } from './change-reader.ts'
import { type Checkpoint, loadCheckpoint, type Scan, storeCheckpoint } from './checkpoint.ts'
import { type HandleKeys, KeyHandlers } from './key-handlers.ts'
import type { Backlog } from './link-progress.ts'
import { readScanPage } from './scan-page.ts'
import { ScanQueue } from './scan-queue.ts'

interface FollowOptions {
  readonly context: BlockContext
  /** The name of the link in messages and health reports, for example `catalogue to us`. */
  readonly name: string
  /** The verb phrase that follows "cannot" in error messages. */
  readonly action: string
  readonly signal: AbortSignal
  /** The prefix of the keys to watch. It is stripped from each key before it is handled. */
  readonly prefix: Uint8Array
  /** Names the position in the change feed. See `checkpointKey`. */
  readonly positionKey: Uint8Array
  /** Changes and scans each get a handler of their own, so that they share no queue. */
  readonly createHandler: () => HandleKeys
  /** Reads from a changed row when it was written. */
  readonly originOf?: (value: Uint8Array) => Origin | undefined
  /** Yields the keys of a range that may have been deleted, which a scan of `prefix` cannot find. */
  readonly deletedKeys?: (range: Pick<Scan, 'from' | 'to'>) => AsyncIterable<string>
  /** Handles only the keys that exist, and ends once its checkpoint records that. */
  readonly isScanOnly?: boolean
  /** Called several times a second with everything that is not handled yet, once that is known. */
  readonly onBacklog?: ((backlog: Backlog) => void) | undefined
}

/** Changes after the last stored checkpoint are handled again after a crash. */
const CHECKPOINT_INTERVAL_MS = 1_000
const UNSTORED_CHECKPOINTS_MAX = 16
const REPORT_INTERVAL_MS = 250
const IDLE_POLL_MS = 250
const BUSY_POLL_MS = 25

/**
 * Handles every key under a prefix, and again whenever a key changes, until the signal aborts. Delivery is at least
 * once: errors are retried, and no key is skipped.
 */
export async function followKeys(options: FollowOptions): Promise<void> {
  const { context, name, positionKey, signal } = options
  const { store, runtime } = context
  const where = `link ${name}`
  const startedMs = Math.floor(runtime.clock.wallMs())
  const loading = new BackgroundTask(context, { where, action: 'read its position' })
  const checkpoint = await loading.retryUntilStopped(signal, async (): Promise<Checkpoint> => {
    const onMalformed = logMalformed(context, where)
    const stored = await loadCheckpoint(store, positionKey, { signal, nowMs: startedMs, onMalformed })
    if (stored !== undefined) return stored
    const cursor = await store.cursor({ signal })
    const position = { cursor, version: 0, notBeforeMs: startedMs, startedMs }
    const scan = { from: '', afterVersion: 0, sinceMs: startedMs }
    // It is stored before any key is handled, so that the lag survives a restart even if no key succeeds.
    const version = await storeCheckpoint(store, positionKey, { ...position, scans: [scan] }, { signal })
    // That commit follows the cursor, so its version divides the rows between the scan and the watch.
    const first = { ...position, version, scans: [{ ...scan, lastVersion: version }] }
    await storeCheckpoint(store, positionKey, first, { signal })
    return first
  })
  if (checkpoint !== undefined) await new Follower(options, checkpoint).run()
}

/** The loops of `followKeys`, which run side by side. */
class Follower {
  readonly #options: FollowOptions
  readonly #stop = new AbortController()
  readonly #signal: AbortSignal
  readonly #handling: BackgroundTask
  readonly #changedKeys: KeyHandlers
  readonly #scannedKeys: KeyHandlers
  readonly #scans = new ScanQueue()
  readonly #reader: ChangeReader
  #scanProblem: string | undefined
  #latest: Checkpoint
  /** Pending keys are kept only in memory, so a checkpoint is stored only once all keys before it are handled. */
  readonly #unstored: { readonly checkpoint: Checkpoint; readonly marks: (() => boolean)[] }[] = []

  constructor(options: FollowOptions, checkpoint: Checkpoint) {
    const { context, name, action, createHandler } = options
    const { scans, ...position } = checkpoint
    const signal = AbortSignal.any([options.signal, this.#stop.signal])
    this.#options = options
    this.#signal = signal
    this.#latest = checkpoint
    this.#handling = this.#task(action, { isWorker: true })
    const common = { context, where: `link ${name}`, task: this.#handling, signal }
    this.#changedKeys = new KeyHandlers({ ...common, handle: createHandler() })
    this.#scannedKeys = new KeyHandlers({ ...common, handle: createHandler() })
    for (const scan of scans) this.#scans.add(scan)
    this.#reader = new ChangeReader(
      { ...options, signal, keys: this.#changedKeys, scans: this.#scans },
      position,
    )
  }

  async run(): Promise<void> {
    const loops = [
      this.#loop(this.#task('scan its keys', { isWorker: true }), () => this.#scanPage()),
      this.#loop(this.#task('store its position'), () => this.#checkpoint()),
      this.#loop(this.#task('report its lag'), () => this.#report()),
    ]
    if (!this.#options.isScanOnly) {
      const following = this.#task('follow changes', { isWorker: true })
      loops.push(
        this.#loop(following, () => this.#reader.read(() => following.succeeded())),
        this.#loop(this.#task('advance its position'), () => this.#reader.passOtherWrites()),
      )
    }
    await Promise.all(loops)
    await Promise.all([this.#changedKeys.close(), this.#scannedKeys.close()])
    this.#handling.close()
  }

  #task(action: string, { isWorker = false } = {}): BackgroundTask {
    const { context, name } = this.#options
    const worker = isWorker ? ({ kind: 'link', name } as const) : undefined
    return new BackgroundTask(context, { where: `link ${name}`, action, worker })
  }

  async #loop(task: BackgroundTask, step: () => Promise<void>): Promise<void> {
    await task.loop(this.#signal, step)
    // Closing the store ends a loop without firing the signal.
    this.#stop.abort()
  }

  async #scanPage(): Promise<void> {
    const { context, prefix, deletedKeys } = this.#options
    const scan = this.#scans.current
    if (scan === undefined) return this.#pause(IDLE_POLL_MS)
    await this.#untilScanHasRoom()
    try {
      const { keys, existing, next } = await readScanPage(context.store, prefix, scan, {
        signal: this.#signal,
      })
      for await (const key of deletedKeys?.({ from: scan.from, to: next ?? scan.to }) ?? []) {
        if (existing.has(key)) continue
        await this.#untilScanHasRoom()
        this.#addScanned([key], scan)
      }
      this.#addScanned(keys, scan)
      this.#scans.advance(next)
      this.#scanProblem = undefined
    } catch (error) {
      this.#scanProblem = errorText(error)
      throw error
    }
  }

  #addScanned(keys: readonly string[], { sinceMs }: Scan): void {
    this.#signal.throwIfAborted()
    for (const key of keys) this.#scannedKeys.add(key, sinceMs)
  }

  async #untilScanHasRoom(): Promise<void> {
    while (this.#scannedKeys.isFull && !this.#signal.aborted) await this.#pause(IDLE_POLL_MS)
    while (this.#scannedKeys.isBusy && !this.#signal.aborted) await this.#pause(BUSY_POLL_MS)
  }

  async #checkpoint(): Promise<void> {
    const { context, positionKey, isScanOnly, onBacklog } = this.#options
    const unstored = this.#unstored
    const checkpoint = { ...this.#reader.position, scans: this.#scans.all }
    if (progressOf(checkpoint) !== progressOf(this.#latest)) {
      const marks = [this.#changedKeys.mark(), this.#scannedKeys.mark()]
      unstored[Math.min(unstored.length, UNSTORED_CHECKPOINTS_MAX - 1)] = { checkpoint, marks }
      this.#latest = checkpoint
    }
    const at = unstored.findLastIndex(({ marks }) => marks.every((isHandled) => isHandled()))
    if (at >= 0) {
      await storeCheckpoint(context.store, positionKey, unstored[at]!.checkpoint, { signal: this.#signal })
      unstored.splice(0, at + 1)
    }
    if (isScanOnly && unstored.length === 0 && checkpoint.scans.length === 0) {
      onBacklog?.(NO_BACKLOG)
      this.#stop.abort()
    }
    await this.#pause(CHECKPOINT_INTERVAL_MS)
  }

  async #report(): Promise<void> {
    const backlog = combineBacklogs([
      this.#changedKeys.backlog,
      this.#scannedKeys.backlog,
      this.#reader.backlog,
      ...this.#scans.all.map(({ sinceMs }) => ({ waitingSinceMs: sinceMs, problem: this.#scanProblem })),
    ])
    // An empty backlog means nothing while changes may still wait in the feed.
    const isKnown =
      backlog.waitingSinceMs !== undefined || this.#reader.isCaughtUp || this.#options.isScanOnly
    if (isKnown) this.#options.onBacklog?.(backlog)
    await this.#pause(REPORT_INTERVAL_MS)
  }

  #pause(delayMs: number): Promise<void> {
    return pause(this.#options.context.runtime, delayMs, this.#signal)
  }
}

const progressOf = ({ cursor, scans }: Checkpoint): string => JSON.stringify([cursor, scans])
