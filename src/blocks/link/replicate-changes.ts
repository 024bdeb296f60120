import { utf8 } from '../../foundation/bytes.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import type { BlockRuntime } from '../core/block-context.ts'
import type { Monitor } from '../core/monitor.ts'
import { keyspacePrefix } from '../keyspace/key-codec.ts'
import { tagsOfDeletedKeys } from './deleted-keys.ts'
import { followKeys } from './follow-keys.ts'
import type { LinkProgress } from './link-progress.ts'
import { linkPositionKey } from './link-rows.ts'
import { isNewer, type LinkSide, TaggedRows, tagPrefix } from './tagged-row.ts'

export interface LinkOptions {
  readonly runtime: BlockRuntime
  /** Receives the log entries. By default, they go to the logger of the runtime. */
  readonly monitor?: Monitor
  /** The cluster whose changes are replicated. */
  readonly from: LinkSide & { readonly store: KeyValueStore }
  readonly to: LinkSide
  /** Identifies this pairing of the two clusters. When it changes, replication starts over and compares all keys. */
  readonly generation?: string | undefined
  readonly signal: AbortSignal
  readonly onProgress?: (progress: LinkProgress) => void
}

/**
 * Replicates the changes of a keyspace from one cluster to another until the signal aborts. The opposite direction
 * needs a second call.
 *
 * Each change is tagged with a timestamp as soon as this process sees it, even while the other cluster is unreachable.
 * Tagged keys are then compared with the other cluster, and the newer value wins. Both steps are safe to repeat and to
 * run in two processes at once, because every commit compares the versions that it has read.
 */
export async function replicateChanges(options: LinkOptions): Promise<void> {
  await Promise.all([tagChanges(options), sendChanges(options)])
}

type TagOptions = Omit<LinkOptions, 'to'> & { readonly to: Pick<LinkSide, 'name'> }

/**
 * Tags each local change with a timestamp for conflict resolution; this is the local half of `replicateChanges`. It
 * also runs while a link is paused, so that timestamps stay accurate.
 */
export function tagChanges(options: TagOptions): Promise<void> {
  const { from, runtime } = options
  const local = new TaggedRows(from, () => runtime.clock.wallMs())
  return followKeys({
    ...followOptions(options),
    action: 'tag changes',
    prefix: keyspacePrefix(from.keyspace),
    positionKey: utf8(`+linked\0${from.keyspace}\0tagged`),
    handle: (key) => local.read(key, { isReported: true }),
    async *deletedKeys() {
      // A deletion in a backup must not get a new timestamp. `sendChanges` finds it when the link is resumed.
      for await (const tags of tagsOfDeletedKeys(from.store, from.keyspace, { signal: options.signal }))
        for (const { key, version } of tags)
          if (version >= (from.restoredVersion ?? 0)) yield key.subarray(tagPrefix(from.keyspace).length)
    },
  })
}

/**
 * The remote half of `replicateChanges`: compares tagged keys with the other cluster, and writes newer values to it.
 */
export function sendChanges(options: LinkOptions): Promise<void> {
  const { from, to, runtime, generation } = options
  const { keyspace } = from
  const nowMs = (): number => runtime.clock.wallMs()
  const local = new TaggedRows(from, nowMs)
  const remote = new TaggedRows(to, nowMs)
  let copied = 0
  const compare = async (key: Uint8Array): Promise<void> => {
    for (;;) {
      const [own, other] = [await local.read(key), await remote.read(key)]
      if (own.tag === undefined || !isNewer(own.tag, other.tag)) break
      if (await remote.replace(key, other, own)) break
    }
    copied++
  }
  return followKeys({
    ...followOptions(options),
    action: 'copy changes',
    prefix: tagPrefix(keyspace),
    positionKey: linkPositionKey({ keyspace, other: to.name, generation }),
    handle: compare,
    onPending: (waitingSinceMs, problem) => options.onProgress?.({ copied, waitingSinceMs, problem }),
  })
}

const followOptions = ({ from, to, runtime, monitor, signal }: TagOptions) => ({
  context: { store: from.store, runtime, ...(monitor && { monitor }) },
  signal,
  name: `${from.keyspace} to ${to.name}`,
})
