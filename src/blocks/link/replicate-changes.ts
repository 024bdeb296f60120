import { concatBytes, equalBytes, text, utf8 } from '../../foundation/bytes.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { isNewer, LONG_KEY, tagPrefix } from '../../ports/key-value/link-tags.ts'
import { BackgroundTask } from '../core/background-task.ts'
import { type BlockRuntime, pause } from '../core/block-context.ts'
import type { Monitor } from '../core/monitor.ts'
import { keyspacePrefix } from '../keyspace/key-codec.ts'
import { tagsOfDeletedKeys } from './deleted-keys.ts'
import { followKeys } from './follow-keys.ts'
import type { LinkProgress } from './link-progress.ts'
import { linkPositionKey } from './link-rows.ts'
import { type LinkSide, stampsWrites, TaggedRows, UPGRADE_POLL_MS } from './tagged-row.ts'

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
 * The cluster stamps each write with a tag. Tagged keys are compared with the other cluster, and the newer value wins.
 * This is safe to repeat and to run in two processes at once, because every commit compares the versions that it has
 * read.
 */
export async function replicateChanges(options: LinkOptions): Promise<void> {
  await Promise.all([tagUnstampedRows(options), sendChanges(options)])
}

type TagOptions = Omit<LinkOptions, 'to'> & { readonly to: Pick<LinkSide, 'name'> }

/**
 * Gives a tag to the rows that the cluster did not stamp, so that `sendChanges` finds them: those from before the link,
 * and those from before its upgrade. One scan finds them all, and then this function returns. While the cluster has a
 * member of 0.4.0, it stamps nothing, so its changes are followed instead.
 */
export async function tagUnstampedRows(options: TagOptions): Promise<void> {
  const { from, to, runtime, generation, signal } = options
  const local = new TaggedRows(from, () => runtime.clock.wallMs())
  const common = {
    ...followOptions(options),
    action: 'tag changes',
    prefix: keyspacePrefix(from.keyspace),
    handle: (key: Uint8Array) => local.read(key, { isReported: true }),
    async *deletedKeys() {
      // A deletion in a backup must not get a new timestamp. `sendChanges` finds it when the link is resumed.
      for await (const tags of tagsOfDeletedKeys(from.store, from.keyspace, { signal }))
        for (const { key, version } of tags)
          if (version >= (from.restoredVersion ?? 0)) yield key.subarray(tagPrefix(from.keyspace).length)
    },
  }
  const upgraded = new AbortController()
  const untilUpgraded = AbortSignal.any([signal, upgraded.signal])
  const asking = new BackgroundTask(common.context, {
    where: `link ${common.name}`,
    action: 'read the version',
  })
  let following: Promise<void> | undefined
  await asking.loop(untilUpgraded, async () => {
    if (await stampsWrites(from)) return upgraded.abort()
    asking.succeeded()
    const positionKey = utf8(`+linked\0${from.keyspace}\0tagged`)
    following ??= followKeys({ ...common, positionKey, signal: untilUpgraded }).then(() => upgraded.abort())
    await pause(runtime, UPGRADE_POLL_MS, untilUpgraded)
  })
  await following
  const positionKey = utf8(`+linked\0${from.keyspace}\0scanned for ${to.name}\0${generation ?? ''}`)
  if (!signal.aborted) await followKeys({ ...common, positionKey, isScanOnly: true })
}

/** Compares tagged keys with the other cluster, and writes newer values to it. */
export function sendChanges(options: LinkOptions): Promise<void> {
  const { from, to, runtime, generation } = options
  const { keyspace } = from
  const nowMs = (): number => runtime.clock.wallMs()
  const local = new TaggedRows(from, nowMs)
  const remote = new TaggedRows(to, nowMs)
  let copied = 0
  const compare = async (key: Uint8Array): Promise<void> => {
    if (equalBytes(key, LONG_KEY)) return reportLongKey(from, local)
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

/** Throws while the last key that was too long for a tag still exists. */
async function reportLongKey({ store, keyspace }: LinkOptions['from'], rows: TaggedRows): Promise<void> {
  const { longKey } = (await rows.read(LONG_KEY)).tag ?? {}
  if (longKey === undefined) return
  const key = Uint8Array.from(atob(longKey), (character) => character.charCodeAt(0))
  if (!(await store.get(concatBytes([keyspacePrefix(keyspace), key]))).exists) return
  const found = `the key that starts with ${JSON.stringify(text(key).slice(0, 100))} has ${key.length} bytes`
  refuseArgument(found, 'a linked key has at most 900 bytes, so delete it and use a shorter one')
}

const followOptions = ({ from, to, runtime, monitor, signal }: TagOptions) => ({
  context: { store: from.store, runtime, ...(monitor && { monitor }) },
  signal,
  name: `${from.keyspace} to ${to.name}`,
})
