import type { Group } from '../../../cluster/node/group/group.ts'
import type { ChangeFeed } from '../../../cluster/node/state-machine/feed/change-feed.ts'
import { decodeCommand } from '../../../cluster/wire/command/codec.ts'
import type { Command, CommandResult } from '../../../cluster/wire/command/command.ts'
import type { WireChange } from '../../../cluster/wire/envelope/change-batch.ts'
import type { FeedPosition } from '../../../cluster/wire/envelope/feed-position.ts'
import { text } from '../../../foundation/bytes.ts'
import { checksum } from '../../../foundation/checksum.ts'
import { type GroupId, type LogIndex, logIndex, type NodeId } from '../../../foundation/ids.ts'
import type { Entry } from '../../../protocols/raft/entry.ts'
import { ExpectedState, type StepEvents, UnexpectedStep } from '../expected-state.ts'
import { BrokenInvariant, type Invariant } from './invariant.ts'

export interface CommittedChangesOptions {
  /**
   * The maximum number of expired rows and leases that one log entry removes. Must match the state machine's setting.
   */
  readonly expiredPerEntryMax?: number
  readonly events?: StepEvents
}

/** The effects of applying an entry, which must be the same on every node. */
interface Applied {
  /** A checksum of the entry's changes; 0 if it changed nothing. */
  readonly sum: number
  /**
   * The change feed's compaction point (a log index) right after this entry was applied. Undefined until the check has
   * seen some node's feed at this entry.
   */
  compactedIndex: number | undefined
}

const silent: StepEvents = {
  leaseExpired: () => {},
  leaseEnded: () => {},
  leaseGranted: () => {},
  keyExpired: () => {},
}

/**
 * Records every committed change in order, as the reference for what watches must deliver. It also tracks the current
 * state and the version history of each key.
 *
 * It checks three things for each log entry. The entry's changes must match the reference model (`ExpectedState`). All
 * nodes must report the same changes. All nodes must then have identical change feeds, even if they loaded them from
 * disk or from a snapshot.
 */
export class CommittedChanges implements Invariant {
  readonly name = 'the change feed matches the committed entries'
  readonly all: WireChange[] = []
  readonly expected: ExpectedState
  /** The feeds of the running nodes. */
  readonly #feeds = new Map<NodeId, ChangeFeed>()
  #compactedIndex = 0
  readonly #applied: Applied[] = [{ sum: 0, compactedIndex: 0 }]
  /** Indexes of the entries that changed something, in order. */
  readonly #changedAt: number[] = []
  readonly #versionsOf = new Map<string, { readonly index: number; readonly version: number }[]>()
  /** The newest applied log entry, held until the node that applied it has reported its changes. */
  #open:
    | {
        readonly node: NodeId
        readonly command: Command | undefined
        readonly result: CommandResult | undefined
      }
    | undefined
  /**
   * For each node, the index of a log entry that the node has applied but whose changes it has yet to report. The entry
   * is known to have changes, because another node already reported them.
   */
  readonly #owed = new Map<NodeId, LogIndex>()

  constructor({ expiredPerEntryMax = 1_024, events = silent }: CommittedChangesOptions = {}) {
    this.expected = new ExpectedState(expiredPerEntryMax, events)
  }

  /** The newest entry that some node has applied. */
  get newestIndex(): LogIndex {
    return logIndex(this.#applied.length - 1)
  }

  /** The current end of the feed. */
  get end(): FeedPosition {
    return { index: logIndex(this.newestIndex + 1), ordinal: 0 }
  }

  /**
   * The highest index up to which any node's change feed has been compacted. A node that has applied the newest entry
   * keeps no changes up to this index.
   */
  get compactedIndex(): number {
    return this.#compactedIndex
  }

  /** Whether a key had this version (0 for absent) after any entry from `from` to `to`, inclusive. */
  wasThere(key: string, version: number, from: number, to: number): boolean {
    const history = this.#versionsOf.get(key) ?? []
    for (let i = history.length - 1; i >= -1; i--) {
      const { index, version: had } = history[i] ?? { index: 0, version: 0 }
      if (index <= to && had === version) return true
      if (index <= from) return false
    }
    return false
  }

  applied(node: NodeId, group: GroupId, entry: Entry, result: CommandResult | undefined): void {
    if (group !== 0) return
    this.#settle(node)
    if (entry.index <= this.newestIndex) {
      if (this.#applied[entry.index]!.sum !== 0) this.#owed.set(node, entry.index)
      return
    }
    // An invalid command changes nothing.
    const command =
      entry.kind === 'command' && result?.kind !== 'invalid' ? decodeCommand(entry.data) : undefined
    this.#open = { node, command, result }
    this.#applied.push({ sum: 0, compactedIndex: this.#applied.at(-1)!.compactedIndex })
  }

  changed(node: NodeId, group: GroupId, index: LogIndex, changes: readonly WireChange[]): void {
    if (group !== 0) return
    const sum = sumOf(changes)
    const feed = this.#feeds.get(node)
    if (this.#open?.node === node) {
      this.#applied[index] = { sum, compactedIndex: undefined }
      this.#compareCompaction(node, index, feed)
      this.#take(index, changes)
      return
    }
    const known = this.#applied[index]
    if (sum !== known?.sum || this.#owed.get(node) !== index)
      throw this.#broken(`node ${node} reports different changes for entry ${index} than the other nodes`)
    this.#owed.delete(node)
    this.#compareCompaction(node, index, feed)
  }

  stepped(node: NodeId): void {
    if (this.#open !== undefined || this.#owed.size > 0) this.#settle(node)
  }

  restarted(node: NodeId): void {
    this.#settle(node)
    this.#feeds.delete(node)
  }

  reloaded(node: NodeId, { id, appliedIndex, stateMachine }: Group): void {
    if (id !== 0) return
    this.#feeds.set(node, stateMachine.feed)
    this.compareFeed(node, appliedIndex, stateMachine.feed)
  }

  /** Checks the feed of a node that has applied up to `applied` against the committed changes. */
  compareFeed(node: NodeId, applied: LogIndex, feed: ChangeFeed): void {
    this.#settle(node)
    this.#compareCompaction(node, applied, feed)
    const { compactedIndex } = feed
    let next = firstAbove(this.#changedAt, compactedIndex)
    for (const { index, changes } of feed.after(compactedIndex)) {
      if (index !== this.#changedAt[next] || sumOf(changes) !== this.#applied[index]!.sum)
        throw this.#broken(
          `the feed of node ${node} holds entry ${index} where ${this.#changedAt[next]} is next`,
        )
      next++
    }
    const missing = this.#changedAt[next]
    if (missing !== undefined && missing <= applied)
      throw this.#broken(`the feed of node ${node} lacks entry ${missing}, and it has applied ${applied}`)
  }

  #compareCompaction(node: NodeId, applied: LogIndex, feed: ChangeFeed | undefined): void {
    if (feed === undefined) return
    const known = (this.#applied[applied]!.compactedIndex ??= feed.compactedIndex)
    this.#compactedIndex = Math.max(this.#compactedIndex, known)
    if (feed.compactedIndex === known) return
    throw this.#broken(
      `node ${node} keeps changes after ${feed.compactedIndex} once it has applied ${applied}, others after ${known}`,
    )
  }

  /**
   * Finishes checking the last entry that `node` applied, once the node can no longer report changes for it. If no node
   * has reported any, records that the entry changed nothing. Throws if other nodes reported changes and this node did
   * not.
   */
  #settle(node: NodeId): void {
    if (this.#open !== undefined) this.#take(this.newestIndex, [])
    const owed = this.#owed.get(node)
    if (owed !== undefined)
      throw this.#broken(`node ${node} reports no changes for entry ${owed}, but other nodes did`)
  }

  #take(index: number, changes: readonly WireChange[]): void {
    const { command, result } = this.#open!
    this.#open = undefined
    if (changes.length > 0) this.#changedAt.push(index)
    for (const change of changes) {
      this.all.push(change)
      const key = text(change.key)
      const version = change.value === undefined ? 0 : change.version
      this.#versionsOf.getOrInsert(key, []).push({ index, version })
    }
    if (command !== undefined && result !== undefined) {
      try {
        this.expected.step(index, command, result, changes)
      } catch (error) {
        if (!(error instanceof UnexpectedStep)) throw error
        throw this.#broken(error.message)
      }
    } else if (changes.length > 0) {
      throw this.#broken(`entry ${index} is not a command, but changed the state`)
    }
  }

  #broken(message: string): BrokenInvariant {
    return new BrokenInvariant(this.name, message)
  }
}

/** A checksum of the changes, which is never 0. */
function sumOf(changes: readonly WireChange[]): number {
  let sum = changes.length
  for (const { key, value, version, ordinal } of changes) {
    sum = checksum(key, sum)
    if (value !== undefined) sum = checksum(value, sum)
    sum = (Math.imul(sum ^ version, 0x9e37_79b1) ^ ordinal) >>> 0
    if (value === undefined) sum = (sum ^ 1) >>> 0
  }
  return sum + 1
}

function firstAbove(sorted: readonly number[], index: number): number {
  let low = 0
  let high = sorted.length
  while (low < high) {
    const middle = (low + high) >> 1
    if (sorted[middle]! > index) high = middle
    else low = middle + 1
  }
  return low
}
