import { DureError } from '../../../foundation/errors.ts'
import type { CallOptions, KeyValueStore } from '../../../ports/key-value/key-value-store.ts'
import { type KeyspaceCut, splitPartition } from '../../../protocols/partitions/split-partition.ts'
import type { Runtime } from '../../../runtime/runtime.ts'
import { changeLayout, type Layout, mapOf, readLayout, rowOfMap } from './layout.ts'

const POLL_INTERVAL_MS_MAX = 200
const WAIT_MS = 60_000

/** A partition, and those that take its place. */
export interface KeyspaceSplit {
  readonly partition: number
  readonly into: readonly number[]
}

/**
 * Puts two partitions in the place of one, while everybody goes on. Returns once that is decided; the nodes then copy the rows.
 *
 * Errors: `invalid` when the keyspace is not split, or cannot be where it was
 * asked for; `unavailable` when others change partitions all the time.
 */
export async function splitKeyspace(
  store: KeyValueStore,
  name: string,
  cut: KeyspaceCut,
  options: CallOptions = {},
): Promise<KeyspaceSplit> {
  const decide = (layout: Layout) => {
    const next = splitPartition(mapOf(layout, name), cut, layout.lastId)
    const came = next.partitions.filter(({ id }) => id > layout.lastId)
    const result = { partition: came[0]!.parents![0]!.id, into: came.map(({ id }) => id) }
    return { row: rowOfMap(layout, name, next), result }
  }
  return changeLayout(store, decide, options)
}

/** The same, and waits until the rows are copied and the map names the new partitions, for `timeoutMs` or a minute at most. After a `timeout` the split goes on by itself. */
export async function splitAndWait(
  { store, runtime }: { readonly store: KeyValueStore; readonly runtime: Pick<Runtime, 'clock' | 'timer'> },
  name: string,
  cut: KeyspaceCut,
  options: CallOptions = {},
): Promise<KeyspaceSplit> {
  const { timeoutMs = WAIT_MS } = options
  const untilMs = runtime.clock.monotonicMs() + timeoutMs
  const call = () => ({ ...options, timeoutMs: Math.max(1, untilMs - runtime.clock.monotonicMs()) })
  const split = await splitKeyspace(store, name, cut, options)
  const unfinished = `partition ${split.partition} of ${name} is still being split, and the nodes go on with that: see dure keyspace distribution ${name}`
  for (
    let delayMs = 1;
    runtime.clock.monotonicMs() < untilMs;
    delayMs = Math.min(delayMs + 1, POLL_INTERVAL_MS_MAX)
  ) {
    await new Promise<void>((resolve) => void runtime.timer(delayMs, resolve))
    try {
      const { partitions } = (await readLayout(store, call())).stored.get(name)!
      if (partitions.every(({ id }) => id !== split.partition)) return split
    } catch (cause) {
      if (!(cause instanceof DureError)) throw cause
      if (!cause.retryable)
        throw new DureError(cause.code, `${cause.message}; ${unfinished}`, { outcome: 'unknown', cause })
    }
  }
  throw new DureError('timeout', `after ${timeoutMs} ms ${unfinished}`, { outcome: 'unknown' })
}
