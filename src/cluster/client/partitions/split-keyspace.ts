import { afterChange } from '../../../foundation/after-change.ts'
import { DureError } from '../../../foundation/errors.ts'
import type { CallOptions, KeyValueStore } from '../../../ports/key-value/key-value-store.ts'
import { groupsOfMap } from '../../../protocols/partitions/deleted-partitions.ts'
import { type KeyspaceCut, splitPartition } from '../../../protocols/partitions/split-partition.ts'
import type { Runtime } from '../../../runtime/runtime.ts'
import { changeLayout, type Layout, mapOf, readLayout, rowOfMap } from './layout.ts'

const POLL_INTERVAL_MS_MAX = 200
const WAIT_MS = 60_000

/** A partition, and the partitions that replace it. */
export interface KeyspaceSplit {
  readonly partition: number
  readonly into: readonly number[]
}

/**
 * Splits one partition into two while the keyspace stays online. Resolves once the split is decided; the
 * nodes then copy the rows.
 *
 * Throws `invalid` if the keyspace is not partitioned or cannot be split at the requested point, and
 * `unavailable` if concurrent changes of the partitions keep conflicting.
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

/** Whether the new partitions have replaced the old one. Throws `unavailable` if a recovery has cancelled the split. */
export function isSplitDone(layout: Layout, name: string, { partition, into }: KeyspaceSplit): boolean {
  if (!groupsOfMap(mapOf(layout, name)).includes(into[0]!))
    throw new DureError(
      'unavailable',
      `a recovery cancelled the split of partition ${partition} of ${name}: split its successor`,
    )
  return layout.stored.get(name)!.partitions.every(({ id }) => id !== partition)
}

/**
 * Like `splitKeyspace`, but waits up to `timeoutMs` (default one minute) until the rows are copied and the
 * map lists the new partitions. After a `timeout` the split continues in the background.
 */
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
  const unfinished = `partition ${split.partition} of ${name} is still being split, and the split continues in the background: see dure keyspace distribution ${name}`
  for (
    let delayMs = 1;
    runtime.clock.monotonicMs() < untilMs;
    delayMs = Math.min(delayMs + 1, POLL_INTERVAL_MS_MAX)
  ) {
    await new Promise<void>((resolve) => void runtime.timer(delayMs, resolve))
    let layout: Layout
    try {
      layout = await readLayout(store, call())
    } catch (cause) {
      if (!(cause instanceof DureError)) throw cause
      if (cause.retryable) continue
      throw afterChange(cause, (reason) => `${reason}; ${unfinished}`)
    }
    if (isSplitDone(layout, name, split)) return split
  }
  throw new DureError('timeout', `after ${timeoutMs} ms ${unfinished}`, { outcome: 'unknown' })
}
