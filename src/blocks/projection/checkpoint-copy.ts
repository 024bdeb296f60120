import { utf8 } from '../../foundation/bytes.ts'
import type { KeyValueStore, ReadOptions } from '../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import type { Timer } from '../../runtime/runtime.ts'
import { BackgroundTask } from '../core/background-task.ts'
import type { BlockContext } from '../core/block-context.ts'
import { type Claim, comparisonsOf } from '../core/claim/claim.ts'
import {
  readCheckpoint,
  type StoredCheckpoint,
  sqlCheckpointKey,
  versionOf,
} from '../core/rows/projection-checkpoints.ts'

const INTERVAL_MS = 1_000

interface Copy extends Pick<StoredCheckpoint, 'topic' | 'position'> {
  /** Earlier releases do not store it. */
  readonly isLive?: boolean | undefined
}

/** Reads what the store knows about the versions of an SQL projection. */
export async function readCopies(
  store: KeyValueStore,
  name: string,
  options?: ReadOptions,
): Promise<{ readonly copies: ReadonlyMap<number, Copy>; readonly live: number | undefined }> {
  const copies = new Map<number, Copy>()
  for await (const { key, value } of store.range(prefixRange(sqlCheckpointKey(name, '')), options))
    copies.set(versionOf(key), readCheckpoint(key, value))
  const versions = [...copies.keys()].sort((left, right) => left - right)
  // A replaced version keeps its flag until it is removed. Without flags, the oldest version is most likely live.
  const live =
    versions.findLast((version) => copies.get(version)!.isLive) ??
    versions.find((version) => copies.get(version)!.isLive === undefined)
  return { copies, live }
}

/**
 * Copies the checkpoint of an SQL projection to the store, for retention and monitoring. To spare each event a commit,
 * the copy may be up to a second behind.
 */
export class CheckpointCopy {
  readonly #context: BlockContext
  readonly #name: string
  readonly #task: BackgroundTask
  #unwritten: Parameters<KeyValueStore['commit']>[0] | undefined
  #writing: Promise<unknown> = Promise.resolve()
  #timer: Timer | undefined
  #dueAtMs = Number.NEGATIVE_INFINITY

  constructor(context: BlockContext, name: string) {
    this.#context = context
    this.#name = name
    this.#task = new BackgroundTask(context, { where: `projection ${name}`, action: 'record its progress' })
  }

  /** Writes the copy now if the last write is a second old, and otherwise when it is. */
  async update(version: number, copy: Copy, leadership: Claim): Promise<void> {
    const { store, runtime } = this.#context
    // The comparisons keep a late write from replacing the copy of the next leader.
    this.#unwritten = {
      comparisons: comparisonsOf(leadership, store),
      operations: [
        { kind: 'put', key: sqlCheckpointKey(this.#name, version), value: utf8(JSON.stringify(copy)) },
      ],
    }
    const leftMs = this.#dueAtMs - runtime.clock.monotonicMs()
    if (leftMs <= 0) return this.flush()
    this.#timer ??= runtime.timer(leftMs, () => void this.flushOrRetry())
  }

  /** Resolves when the latest copy is in the store. */
  async flush(): Promise<void> {
    this.#timer?.cancel()
    this.#timer = undefined
    const write = async (): Promise<void> => {
      const { store, runtime } = this.#context
      const commit = this.#unwritten
      if (commit === undefined) return
      this.#dueAtMs = runtime.clock.monotonicMs() + INTERVAL_MS
      await store.commit(commit)
      if (this.#unwritten === commit) this.#unwritten = undefined
      this.#task.succeeded()
    }
    const written = this.#writing.then(write, write)
    this.#writing = written
    await written
  }

  /** Makes a last attempt to write the copy. If it fails, the next leader writes it. */
  async close(): Promise<void> {
    await this.flush().catch((error: unknown) => this.#task.failed(error))
    this.#unwritten = undefined
    this.#timer?.cancel()
    this.#timer = undefined
  }

  /** Like `flush`, but a failed write is reported, and retried until `close`. */
  async flushOrRetry(): Promise<void> {
    try {
      await this.flush()
    } catch (error) {
      const delayMs = this.#task.failed(error)
      if (this.#unwritten !== undefined)
        this.#timer ??= this.#context.runtime.timer(delayMs, () => void this.flushOrRetry())
    }
  }
}
