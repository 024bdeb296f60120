import { utf8 } from '../../../../foundation/bytes.ts'
import { type NodeId, nodeId } from '../../../../foundation/ids.ts'
import type { StoredRow } from '../../../../ports/key-value/key-value-store.ts'
import type { Version } from '../../../../ports/key-value/version.ts'
import { isNewerValue, isSameWrite } from '../../../../protocols/quorum/replica-value.ts'
import { SLOTS_PER_GROUP } from '../../../../protocols/quorum/slot-checksums.ts'
import type { Runtime } from '../../../../runtime/runtime.ts'
import type { ReplicaRequest } from '../../../wire/envelope/envelope.ts'
import type { RebuildThrottle } from '../../options/rebuild-throttle.ts'
import type { Peers } from './peers.ts'
import type { PreferenceLists } from './preference-lists.ts'
import { absentReplicaRow, headOf, headRow } from './replica-codec.ts'
import { bytesIn, MESSAGE_BYTES_MAX, MESSAGE_ROWS_MAX, replicaRequest } from './replica-request.ts'
import { nameOf } from './replica-rows.ts'
import type { ReplicaTable } from './replica-table.ts'

/** Maximum number of hash ring slots whose keys are compared in one anti-entropy message. */
const SLOTS_MAX = 64
/** How long a comparison of checksums is used. Meanwhile, other nodes and writes in flight remove some of its differences. */
const COMPARISON_MS = 1_000
const UNCOMPARED_ROWS_MAX = 64
/** Maximum number of differing keys that an anti-entropy report lists by name. Further ones are only counted. */
const NAMED_MAX = 100

interface AntiEntropyDependencies {
  readonly runtime: Pick<Runtime, 'clock' | 'timer' | 'soon'>
  readonly self: NodeId
  readonly replicaTable: ReplicaTable
  readonly preferenceLists: PreferenceLists
  readonly peers: Peers
  readonly throttle: RebuildThrottle
}

/** A keyspace and its replication factor. */
export interface ComparedKeyspace {
  readonly name: string
  readonly copies: number
  /** Whether to leave the replicas that are moving to their ring transition. */
  readonly skipsMoving?: boolean
}

/** A key for which two nodes had different versions. The newer one has replaced the other. */
export interface Difference {
  readonly key: Uint8Array
  readonly newest: NodeId
  readonly stale: NodeId
}

/** Counts the differences between replicas that anti-entropy found, and keeps a sample of them. */
export class Differences {
  count = 0
  readonly named: Difference[] = []

  add(difference: Difference): void {
    this.count++
    if (this.named.length < NAMED_MAX) this.named.push(difference)
  }

  addAll({ count, named }: Differences): void {
    this.count += count
    this.named.push(...named.slice(0, NAMED_MAX - this.named.length))
  }
}

/** Receives the differences that anti-entropy with another node found, or undefined if that node stopped responding. */
export type Compared = (differences: Differences | undefined) => void

/** The rows that anti-entropy has moved in each direction, and the share of the differing slots that this has covered. */
export interface Exchanged {
  readonly pulled: number
  readonly pushed: number
  readonly fraction: number
}

interface Run {
  readonly other: NodeId
  readonly keyspace: ComparedKeyspace
  readonly found: Differences
  readonly progressed: (totals: Exchanged) => void
  readonly done: Compared
  /** The slots that have differed in every comparison, and were not exchanged yet. */
  slots: number[]
  readonly total: number
  comparedMs: number
  /** The number of differences in which this node was the stale one. */
  pulled: number
}

/**
 * Anti-entropy between two nodes. To find the keys that differ, it compares the checksums of groups of hash ring slots,
 * then of single slots, then the versions of keys. Nodes that agree exchange only a kilobyte.
 */
export class AntiEntropy {
  readonly #dependencies: AntiEntropyDependencies
  #isClosed = false

  constructor(dependencies: AntiEntropyDependencies) {
    this.#dependencies = dependencies
  }

  /** A run that fails loses little, because the next one finds the checksums of the finished slots equal. */
  run(other: NodeId, keyspace: ComparedKeyspace, progressed: Run['progressed'], done: Compared): void {
    const { runtime, self } = this.#dependencies
    this.#differingSlots(other, keyspace, (differing) => {
      if (differing === undefined) return done(undefined)
      // All replicas repair a returning node at once. Each begins elsewhere, so that they share the work.
      const first = Math.floor(((self * Math.SQRT2) % 1) * differing.length)
      const slots = [...differing.slice(first), ...differing.slice(0, first)]
      const comparedMs = runtime.clock.monotonicMs()
      this.#exchange({
        other,
        keyspace,
        found: new Differences(),
        progressed,
        done,
        slots,
        total: slots.length,
        comparedMs,
        pulled: 0,
      })
    })
  }

  /** Finds those of any slots in which `other` has the same values as this node. `done` gets undefined if it does not respond. */
  equalSlots(
    other: NodeId,
    keyspace: ComparedKeyspace,
    slots: readonly number[],
    done: (equal: Set<number> | undefined) => void,
  ): void {
    // For a few rows, sending them is cheaper than fetching all checksums.
    const sums = this.#dependencies.replicaTable.sumsOf(keyspace.name)
    const isFew = slots.reduce((count, slot) => count + sums.countOf(slot), 0) <= UNCOMPARED_ROWS_MAX
    if (isFew) return this.#dependencies.runtime.soon(() => done(new Set()))
    // Without checksums of groups to compare, the other node returns those of all slots.
    this.#compare(other, keyspace, new Int32Array(0), (differing) => {
      const unequal = new Set(differing)
      done(differing && new Set(slots.filter((slot) => !unequal.has(slot))))
    })
  }

  #differingSlots(
    other: NodeId,
    keyspace: ComparedKeyspace,
    done: (slots: number[] | undefined) => void,
  ): void {
    const { self, replicaTable, preferenceLists } = this.#dependencies
    preferenceLists.whenReady(() => {
      const isShared = preferenceLists.countedFor([self, other], keyspace.copies)
      const isWanted = keyspace.skipsMoving
        ? preferenceLists.slotsHeldBy([self, other], keyspace.copies)
        : isShared
      const groups = replicaTable.sumsOf(keyspace.name).groups(isShared)
      this.#compare(other, keyspace, groups, (differing) => done(differing?.filter(isWanted)))
    })
  }

  /** Finds the slots whose checksums differ, in those groups of slots whose checksums differ from `groups`. */
  #compare(
    other: NodeId,
    { name, copies }: ComparedKeyspace,
    groups: Int32Array,
    done: (slots: number[] | undefined) => void,
  ): void {
    const { self, replicaTable, peers } = this.#dependencies
    const row = { key: utf8(name), value: bytesOf(groups), version: self as number as Version }
    peers.ask(other, replicaRequest('sums', [row], { limit: copies }), ({ rows }) => {
      if (rows === undefined) return done(undefined)
      const slots: number[] = []
      for (const { key, value } of rows) {
        const [ours, theirs] = [replicaTable.sumsOf(name).ofGroup(key[0]!), numbersOf(value)]
        for (let i = 0; i < SLOTS_PER_GROUP; i++)
          if (ours[i] !== theirs[i]) slots.push(key[0]! * SLOTS_PER_GROUP + i)
      }
      done(slots)
    })
  }

  close(): void {
    this.#isClosed = true
  }

  /** Serves the anti-entropy requests of another node. */
  respond(request: ReplicaRequest): StoredRow[] {
    return request.action === 'sums' ? this.#differingGroups(request) : this.#newerReplicas(request)
  }

  #differingGroups({ rows: [row], limit }: ReplicaRequest): StoredRow[] {
    if (row === undefined) return []
    const { self, replicaTable, preferenceLists } = this.#dependencies
    const sums = replicaTable.sumsOf(new TextDecoder().decode(row.key))
    const theirs = numbersOf(row.value)
    const groups = sums.groups(preferenceLists.countedFor([self, nodeId(row.version)], limit))
    return [...groups].flatMap((sum, group) =>
      sum === theirs[group]
        ? []
        : [{ key: Uint8Array.of(group), value: bytesOf(sums.ofGroup(group)), version: 0 as Version }],
    )
  }

  /** Synchronizes the keys of the run's next slots with the other node. */
  #exchange(run: Run): void {
    const { runtime, self, replicaTable, peers } = this.#dependencies
    const { other, keyspace, found, done } = run
    if (this.#isClosed) return
    if (run.slots.length === 0) return done(found)
    if (runtime.clock.monotonicMs() - run.comparedMs > COMPARISON_MS) return this.#compareAgain(run)
    reportProgress(run)
    const asked = this.#nextSlots(run)
    const ours = replicaTable.keysIn(keyspace.name, asked).map((key) => headRow(replicaTable.rowOf(key)!))
    const request = replicaRequest('exchange', ours, {
      from: utf8(keyspace.name),
      to: bytesOf(Int32Array.from(asked)),
    })
    peers.ask(other, request, ({ rows }) => {
      if (rows === undefined) return done(undefined)
      const newer = rows.filter(({ value }) => value.length > 0)
      const wanted = rows.filter(({ value }) => value.length === 0).map(({ key }) => key)
      for (const { key } of newer) found.add({ key, newest: other, stale: self })
      for (const key of wanted) found.add({ key, newest: self, stale: other })
      // If the response reached the size limit, request the same slots again to get the rows that did not fit.
      if (bytesIn(newer) < MESSAGE_BYTES_MAX) run.slots.splice(0, asked.length)
      run.pulled += newer.length
      reportProgress(run)
      const send = (): void =>
        this.#send(other, wanted, (isTaken) => (isTaken ? this.#exchange(run) : done(undefined)))
      if (newer.length === 0) send()
      else replicaTable.write(newer, () => replicaTable.whenRoomy(() => this.#throttle(newer, send)))
    })
  }

  #compareAgain(run: Run): void {
    this.#differingSlots(run.other, run.keyspace, (slots) => {
      if (slots === undefined) return run.done(undefined)
      const differing = new Set(slots)
      run.slots = run.slots.filter((slot) => differing.has(slot))
      run.comparedMs = this.#dependencies.runtime.clock.monotonicMs()
      this.#exchange(run)
    })
  }

  /** About a message of rows. A slot may have more on the other node, so each counts as at least a few. */
  #nextSlots({ keyspace, slots }: Run): number[] {
    const sums = this.#dependencies.replicaTable.sumsOf(keyspace.name)
    let count = 0
    for (let rows = 0; count < slots.length && rows < MESSAGE_ROWS_MAX; count++)
      rows += Math.max(sums.countOf(slots[count]!), MESSAGE_ROWS_MAX / SLOTS_MAX)
    return slots.slice(0, count).sort((a, b) => a - b)
  }

  #send(to: NodeId, keys: readonly Uint8Array[], done: (isTaken: boolean) => void): void {
    if (keys.length === 0) return done(true)
    const rows: StoredRow[] = []
    let count = 0
    for (let sizeBytes = 0; count < keys.length && sizeBytes < MESSAGE_BYTES_MAX; count++) {
      const row = this.#dependencies.replicaTable.rowOf(keys[count]!)
      if (row === undefined) continue
      rows.push(row)
      sizeBytes += bytesIn([row])
    }
    this.sendRows(to, rows, (isTaken) => (isTaken ? this.#send(to, keys.slice(count), done) : done(false)))
  }

  /** Writes one message of rows to another node, and calls back when the next may follow. */
  sendRows(to: NodeId, rows: readonly StoredRow[], done: (isTaken: boolean) => void): void {
    const { runtime, peers } = this.#dependencies
    const beganMs = runtime.clock.monotonicMs()
    peers.ask(to, replicaRequest('write', rows), (response) => {
      if (response.rows === undefined) return done(false)
      // Pause for as long as the exchange took, so that anti-entropy leaves half of the node's time to clients.
      const tookMs = runtime.clock.monotonicMs() - beganMs
      runtime.timer(tookMs, () => this.#throttle(rows, () => done(true)))
    })
  }

  /**
   * While replicas move, waits until the rebuild rate allows for these rows. Pulled rows count here too, because their
   * sender cannot delay a response without being considered unreachable.
   */
  #throttle(rows: readonly StoredRow[], go: () => void): void {
    const { preferenceLists, throttle } = this.#dependencies
    if (this.#isClosed) return
    if (!preferenceLists.isMoving) return go()
    throttle.spend(bytesIn(rows))
    throttle.whenReady(() => {
      if (!this.#isClosed) go()
    })
  }

  /**
   * Answers another node's list of key versions. Returns the rows that are newer here, plus an empty row for each key
   * that the other node should send.
   */
  #newerReplicas({ rows: theirs, from, to }: ReplicaRequest): StoredRow[] {
    const { replicaTable } = this.#dependencies
    const keyspace = new TextDecoder().decode(from)
    const heads = new Map(theirs.map((row) => [nameOf(row.key), headOf(row)]))
    const respond: StoredRow[] = []
    let sizeBytes = 0
    for (const key of replicaTable.keysIn(keyspace, [...numbersOf(to ?? new Uint8Array(0))])) {
      const row = replicaTable.rowOf(key)!
      const name = nameOf(row.key)
      const head = heads.get(name)
      heads.delete(name)
      if (isSameWrite(head, headOf(row))) continue
      // The newer value normally wins, but CRDT states must be merged, so send a CRDT row even if it is not newer.
      const isNewer = isNewerValue(headOf(row), head)
      const merges = headOf(row).sum !== undefined
      if (!isNewer) respond.push(absentReplicaRow(row.key))
      // Stop adding rows at the message size limit. The other node requests the rest again.
      if ((isNewer || merges) && sizeBytes < MESSAGE_BYTES_MAX) {
        respond.push(row)
        sizeBytes += bytesIn([row])
      }
    }
    for (const { key } of theirs) if (heads.has(nameOf(key))) respond.push(absentReplicaRow(key))
    return respond
  }
}

function reportProgress({ progressed, found, pulled, slots, total }: Run): void {
  progressed({ pulled, pushed: found.count - pulled, fraction: 1 - slots.length / total })
}

/** Encodes 32-bit integers in big-endian order, so that the bytes are the same on all machines. */
const bytesOf = (numbers: Int32Array): Uint8Array => {
  const bytes = new Uint8Array(4 * numbers.length)
  const view = new DataView(bytes.buffer)
  for (let i = 0; i < numbers.length; i++) view.setInt32(4 * i, numbers[i]!)
  return bytes
}

const numbersOf = (bytes: Uint8Array): Int32Array => {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  const numbers = new Int32Array(bytes.length >> 2)
  for (let i = 0; i < numbers.length; i++) numbers[i] = view.getInt32(4 * i)
  return numbers
}
