import { isNewer } from '../../ports/key-value/link-tags.ts'
import type { BlockRuntime } from '../core/block-context.ts'
import type { Replacement, TaggedRow, TaggedRows } from './tagged-row.ts'

/** No further batch is read while the values of the batches in flight total this much. */
const HELD_BYTES_MAX = 8 << 20
/** A commit is split at this size, so that it does not occupy a slow network for long. */
const COMMIT_BYTES_MAX = 64 << 10

type Source = Pick<Replacement, 'key' | 'by'>

interface KeyCopierOptions {
  readonly local: TaggedRows
  readonly remote: TaggedRows
  readonly clock: BlockRuntime['clock']
  readonly signal: AbortSignal
}

/** Copies batches of keys to another cluster, unless it has newer values. A batch of small values takes two round trips. */
export class KeyCopier {
  readonly #local: TaggedRows
  readonly #remote: TaggedRows
  readonly #clock: BlockRuntime['clock']
  readonly #signal: AbortSignal
  #heldBytes = 0
  #onReleased: (() => void) | undefined
  #lastRead: Promise<unknown> = Promise.resolve()

  constructor({ local, remote, clock, signal }: KeyCopierOptions) {
    this.#local = local
    this.#remote = remote
    this.#clock = clock
    this.#signal = signal
  }

  /** Returns the latencies of its requests to the other cluster, in milliseconds. */
  async copy(keys: readonly Uint8Array[]): Promise<number[]> {
    const rows = await this.#readLocal(keys)
    try {
      return await this.#send(
        rows.flatMap((by, at) => (by.tag === undefined ? [] : [{ key: keys[at]!, by }])),
      )
    } finally {
      this.#heldBytes -= sizeOf(rows)
      this.#onReleased?.()
    }
  }

  /** Reads one batch at a time, because the size of its values is unknown until they are read. */
  #readLocal(keys: readonly Uint8Array[]): Promise<TaggedRow[]> {
    const read = async (): Promise<TaggedRow[]> => {
      while (this.#heldBytes >= HELD_BYTES_MAX)
        await new Promise<void>((resolve) => (this.#onReleased = resolve))
      this.#signal.throwIfAborted()
      const rows = await this.#local.readMany(keys)
      this.#heldBytes += sizeOf(rows)
      return rows
    }
    const reading = this.#lastRead.then(read)
    // The caller gets the error. This promise only orders the reads, and must not keep their values in memory.
    this.#lastRead = reading.then(
      () => undefined,
      () => undefined,
    )
    return reading
  }

  async #send(sources: readonly Source[]): Promise<number[]> {
    const latenciesMs: number[] = []
    const timed = async <Result>(request: Promise<Result>): Promise<Result> => {
      const sentMs = this.#clock.monotonicMs()
      const result = await request
      latenciesMs.push(this.#clock.monotonicMs() - sentMs)
      return result
    }
    for (let left = sources, isFirst = true; left.length > 0; isFirst = false) {
      const keys = left.map(({ key }) => key)
      // A conflict may mean that the other cluster has a row without a tag, which then needs one.
      const others = await (isFirst ? timed(this.#remote.readTags(keys)) : this.#remote.tag(keys))
      const newer = left
        .map((source, at) => ({ ...source, row: others[at]! }))
        .filter(({ by, row }) => isNewer(by.tag!, row.tag))
      const conflicts: Replacement[] = []
      for (const commit of splitIntoCommits(newer)) {
        this.#signal.throwIfAborted()
        conflicts.push(...(await timed(this.#remote.replaceMany(commit))))
      }
      left = conflicts
    }
    return latenciesMs
  }
}

const valueBytesOf = ({ value }: TaggedRow): number => value.value?.length ?? 0

const sizeOf = (rows: readonly TaggedRow[]): number => rows.reduce((sum, row) => sum + valueBytesOf(row), 0)

function splitIntoCommits(replacements: readonly Replacement[]): Replacement[][] {
  const commits: Replacement[][] = []
  let roomBytes = -1
  for (const replacement of replacements) {
    const sizeBytes = valueBytesOf(replacement.by)
    if (sizeBytes > roomBytes) {
      commits.push([])
      roomBytes = COMMIT_BYTES_MAX
    }
    commits.at(-1)!.push(replacement)
    roomBytes -= sizeBytes
  }
  return commits
}
