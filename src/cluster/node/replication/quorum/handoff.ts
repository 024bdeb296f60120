import type { NodeId } from '../../../../foundation/ids.ts'
import type { StoredRow } from '../../../../ports/key-value/key-value-store.ts'
import type { Runtime } from '../../../../runtime/runtime.ts'
import type { AntiEntropy, ComparedKeyspace } from './anti-entropy.ts'
import { isTombstone } from './replica-codec.ts'
import { slotOfKey } from './replica-rows.ts'
import type { ReplicaTable } from './replica-table.ts'
import { SlotReader } from './slot-reader.ts'

const RETRY_MS = 500
/** Writes and repairs also fill a recipient, so its checksums are fetched again. They take 256 KiB. */
const BYTES_PER_COMPARISON = 4 << 20

interface HandoffDependencies {
  readonly runtime: Runtime
  readonly replicaTable: ReplicaTable
  readonly antiEntropy: AntiEntropy
  /** Called when this node deletes rows that it has handed off. */
  readonly forgot: () => void
}

export interface Recipient {
  readonly node: NodeId
  /** Whether the node must get this node's rows of a slot. */
  readonly needs: (slot: number) => boolean
}

export interface HandoffPlan {
  readonly keyspace: ComparedKeyspace
  /** In ascending order. */
  readonly slots: readonly number[]
  readonly recipients: readonly Recipient[]
  /** Whether a row is deleted here once its recipients have it. */
  readonly mayDrop: () => boolean
  /** Whether to repeat a request that has failed this often. If not, the others continue without its recipient. */
  readonly retries: (node: NodeId, failures: number) => boolean
  readonly progressed: (fraction: number) => void
}

/**
 * One pass that sends this node's rows of some slots to other nodes. It reads only the slots that it can send or drop, and
 * sends no values that the checksums show a recipient to have.
 */
export class Handoff {
  readonly #dependencies: HandoffDependencies
  readonly #plan: HandoffPlan
  readonly #done: (silent: ReadonlySet<NodeId>) => void
  readonly #silent = new Set<NodeId>()
  /** For each recipient, the slots whose checksums were equal, with this node's revision at that time. */
  readonly #equalAt = new Map<NodeId, Map<number, number>>()
  /** What each recipient was sent since its last comparison. */
  readonly #sentBytes = new Map<NodeId, number>()

  /** `done` receives the recipients that did not respond. */
  constructor(
    dependencies: HandoffDependencies,
    plan: HandoffPlan,
    done: (silent: ReadonlySet<NodeId>) => void,
  ) {
    this.#dependencies = dependencies
    this.#plan = plan
    this.#done = done
  }

  start(): void {
    const { keyspace, slots, recipients } = this.#plan
    const { replicaTable } = this.#dependencies
    this.#compareWith(
      recipients.filter(({ needs }) => slots.some(needs)),
      () => this.#sendNext(new SlotReader(replicaTable, keyspace.name, this.#slotsToRead())),
    )
  }

  #compareWith(recipients: readonly Recipient[], done: () => void): void {
    const { keyspace, slots } = this.#plan
    const { replicaTable, antiEntropy } = this.#dependencies
    const sums = replicaTable.sumsOf(keyspace.name)
    const compare = ({ node }: Recipient, ended: (isAnswered: boolean) => void): void => {
      this.#sentBytes.set(node, 0)
      antiEntropy.equalSlots(node, keyspace, slots, (equal) => {
        // Earlier results stay, because a slot no longer compares equal once some of its rows are dropped here.
        const equalAt = this.#equalAt.get(node) ?? new Map<number, number>()
        for (const slot of equal ?? []) equalAt.set(slot, sums.revision)
        this.#equalAt.set(node, equalAt)
        ended(equal !== undefined)
      })
    }
    this.#askEach(recipients, compare, done)
  }

  /** Whether a recipient has all values that this node has in a slot. Checksums say nothing about tombstones. */
  #hasValues(node: NodeId, slot: number): boolean {
    const revision = this.#equalAt.get(node)?.get(slot)
    if (revision === undefined) return false
    return !this.#dependencies.replicaTable.sumsOf(this.#plan.keyspace.name).isWrittenSince(slot, revision)
  }

  #slotsToRead(): number[] {
    const { slots, recipients, mayDrop } = this.#plan
    const [drops, { hasTombstones }] = [mayDrop(), this.#dependencies.replicaTable]
    return slots.filter(
      (slot) =>
        (drops && this.#reachesAll(slot)) ||
        recipients.some((recipient) => this.#gets(recipient, slot, hasTombstones)),
    )
  }

  #gets({ node, needs }: Recipient, slot: number, isDeletion: boolean): boolean {
    return needs(slot) && !this.#silent.has(node) && (isDeletion || !this.#hasValues(node, slot))
  }

  #reachesAll(slot: number): boolean {
    return (
      this.#silent.size === 0 ||
      !this.#plan.recipients.some(({ node, needs }) => this.#silent.has(node) && needs(slot))
    )
  }

  #sendNext(reader: SlotReader): void {
    const { runtime, replicaTable, antiEntropy, forgot } = this.#dependencies
    const { recipients, mayDrop, progressed } = this.#plan
    if (replicaTable.isClosed) return
    const due = recipients.filter(
      ({ node }) => !this.#silent.has(node) && (this.#sentBytes.get(node) ?? 0) >= BYTES_PER_COMPARISON,
    )
    if (due.length > 0) return this.#compareWith(due, () => this.#sendNext(reader))
    const rows = reader.next()
    if (rows === undefined) return this.#done(this.#silent)
    const slots = rows.map(({ key }) => slotOfKey(key))
    const rowsFor = (recipient: Recipient): StoredRow[] =>
      rows.filter((row, i) => this.#gets(recipient, slots[i]!, isTombstone(row)))
    this.#askEach(
      recipients
        .map((recipient) => ({ node: recipient.node, own: rowsFor(recipient) }))
        .filter(({ own }) => own.length > 0),
      ({ node, own }, ended) => {
        const sizeBytes = own.reduce((sum, { key, value }) => sum + key.length + value.length, 0)
        this.#sentBytes.set(node, (this.#sentBytes.get(node) ?? 0) + sizeBytes)
        antiEntropy.sendRows(node, own, ended)
      },
      () => {
        progressed(reader.fraction)
        // A write that has replaced one of these rows meanwhile is kept.
        const taken = mayDrop() ? rows.filter((_, i) => this.#reachesAll(slots[i]!)) : []
        if (taken.length === 0) return runtime.soon(() => this.#sendNext(reader))
        forgot()
        replicaTable.drop(taken, () => replicaTable.whenRoomy(() => this.#sendNext(reader)))
      },
    )
  }

  #askEach<Target extends { readonly node: NodeId }>(
    targets: readonly Target[],
    ask: (target: Target, ended: (isAnswered: boolean) => void) => void,
    done: () => void,
  ): void {
    const { runtime, replicaTable } = this.#dependencies
    let left = targets.length + 1
    const endOne = (): void => {
      if (--left === 0 && !replicaTable.isClosed) done()
    }
    const attempt = (target: Target, failures: number): void => {
      if (replicaTable.isClosed) return
      ask(target, (isAnswered) => {
        if (!isAnswered && this.#plan.retries(target.node, failures + 1))
          return void runtime.timer(RETRY_MS, () => attempt(target, failures + 1))
        if (!isAnswered) this.#silent.add(target.node)
        endOne()
      })
    }
    for (const target of targets) attempt(target, 0)
    runtime.soon(endOne)
  }
}
