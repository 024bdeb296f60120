import { concatBytes, equalBytes, text, utf8 } from '../../foundation/bytes.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { limits, refuseArgument } from '../../ports/key-value/limits.ts'
import { isTag, LONG_KEY, type Tag, tagPrefix } from '../../ports/key-value/link-tags.ts'
import type { BlockRuntime } from '../core/block-context.ts'
import type { Monitor } from '../core/monitor.ts'
import { readPages } from '../core/rows/read-pages.ts'
import { keyspacePrefix } from '../keyspace/key-codec.ts'
import { combineBacklogs, NO_BACKLOG } from './backlog.ts'
import type { Origin } from './change-reader.ts'
import type { Scan } from './checkpoint.ts'
import { followKeys } from './follow-keys.ts'
import { KeyCopier } from './key-copier.ts'
import { keyFromText, keyToText } from './key-text.ts'
import type { Backlog, LinkProgress } from './link-progress.ts'
import { linkPositionKey } from './link-rows.ts'
import { rangeUnder } from './scan-page.ts'
import { type LinkSide, TaggedRows } from './tagged-row.ts'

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
  /** Called when the progress has changed, at most a few times a second. */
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
  let untagged = NO_BACKLOG
  await Promise.all([
    tagUnstampedRows({ ...options, onBacklog: (backlog) => (untagged = backlog) }),
    sendChanges(options, () => untagged),
  ])
}

interface TagOptions extends Omit<LinkOptions, 'to' | 'onProgress'> {
  readonly to: Pick<LinkSide, 'name'>
  readonly onBacklog?: (backlog: Backlog) => void
}

const TAG_PAGE_ROWS = 1_000

/**
 * Gives a tag to the rows that the cluster did not stamp, so that `sendChanges` finds them: those from before the link,
 * and those from before its upgrade. One scan finds them all, and then this function returns.
 */
export function tagUnstampedRows(options: TagOptions): Promise<void> {
  const { from, to, runtime, generation, signal, onBacklog } = options
  const local = new TaggedRows(from, () => runtime.clock.wallMs())
  const keyBytesMax = limits.keyBytesMax - tagPrefix(from.keyspace).length
  return followKeys({
    ...followOptions(options),
    action: 'tag changes',
    prefix: keyspacePrefix(from.keyspace),
    positionKey: utf8(`+linked\0${from.keyspace}\0scanned for ${to.name}\0${generation ?? ''}`),
    isScanOnly: true,
    onBacklog,
    createHandler: () => async (keys: readonly Uint8Array[]) => {
      for (const key of keys) if (key.length > keyBytesMax) await refuseIfExists(from, key)
      const taggable = keys.filter((key) => key.length <= keyBytesMax)
      await local.tag(taggable)
      return []
    },
    async *deletedKeys(range: Pick<Scan, 'from' | 'to'>) {
      const prefix = tagPrefix(from.keyspace)
      for await (const tags of readPages(from.store, rangeUnder(prefix, range), {
        signal,
        limit: TAG_PAGE_ROWS,
      }))
        for (const { key, value, version } of tags) {
          // A deletion in a backup must not get a new timestamp. `sendChanges` finds it when the link is resumed.
          if (version < (from.restoredVersion ?? 0) || decodeTag(value)?.isDeleted) continue
          yield keyToText(key.subarray(prefix.length))
        }
    },
  })
}

/**
 * Compares tagged keys with the other cluster, and writes newer values to it. Its progress includes `untagged`, the rows
 * that it cannot find yet.
 */
export function sendChanges(options: LinkOptions, untagged = (): Backlog => NO_BACKLOG): Promise<void> {
  const { from, to, runtime, generation, signal, onProgress } = options
  const { keyspace } = from
  const nowMs = (): number => runtime.clock.wallMs()
  const local = new TaggedRows(from, nowMs)
  const remote = new TaggedRows(to, nowMs)
  let copied = 0
  let reported: string | undefined
  return followKeys({
    ...followOptions(options),
    action: 'copy changes',
    prefix: tagPrefix(keyspace),
    positionKey: linkPositionKey({ keyspace, other: to.name, generation }),
    originOf: (value) => originOf(decodeTag(value), from.name),
    createHandler() {
      const copier = new KeyCopier({ local, remote, clock: runtime.clock, signal })
      return async (keys) => {
        const ordinary = keys.filter((key) => !equalBytes(key, LONG_KEY))
        if (ordinary.length < keys.length) await reportLongKey(from, local)
        const latenciesMs = ordinary.length > 0 ? await copier.copy(ordinary) : []
        copied += ordinary.length
        return latenciesMs
      }
    },
    onBacklog(unsent) {
      const progress = { copied, ...combineBacklogs([unsent, untagged()]) }
      const summary = JSON.stringify(progress)
      if (summary !== reported) onProgress?.(progress)
      reported = summary
    },
  })
}

function decodeTag(value: Uint8Array): Tag | undefined {
  try {
    const tag = JSON.parse(text(value)) as Tag
    return isTag(tag) ? tag : undefined
  } catch {
    // The handler of the key reads the tag again, and reports that it is malformed.
    return undefined
  }
}

function originOf(tag: Tag | undefined, own: string): Origin | undefined {
  if (tag === undefined) return undefined
  // The tombstone of an expiry keeps the timestamp of the expired value.
  const expiredMs = tag.isDeleted ? tag.expiresAtMs : undefined
  return { writtenMs: expiredMs ?? tag.stampMs, isLocal: tag.from === own }
}

/** Throws while the last key that was too long for a tag still exists. */
async function reportLongKey(side: LinkOptions['from'], rows: TaggedRows): Promise<void> {
  const { longKey } = (await rows.read(LONG_KEY)).tag ?? {}
  if (longKey !== undefined) await refuseIfExists(side, keyFromText(atob(longKey)))
}

async function refuseIfExists({ store, keyspace }: LinkOptions['from'], key: Uint8Array): Promise<void> {
  if (!(await store.get(concatBytes([keyspacePrefix(keyspace), key]))).exists) return
  const found = `the key that starts with ${JSON.stringify(text(key).slice(0, 100))} has ${key.length} bytes`
  refuseArgument(found, 'a linked key has at most 900 bytes, so delete it and use a shorter one')
}

const followOptions = ({ from, to, runtime, monitor, signal }: TagOptions) => ({
  context: { store: from.store, runtime, ...(monitor && { monitor }) },
  signal,
  name: `${from.keyspace} to ${to.name}`,
})
