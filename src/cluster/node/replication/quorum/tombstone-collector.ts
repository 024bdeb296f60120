import type { NodeId } from '../../../../foundation/ids.ts'
import type { StoredRow } from '../../../../ports/key-value/key-value-store.ts'
import { HybridClock } from '../../../../protocols/clocks/hybrid-clock.ts'
import { isSameWrite } from '../../../../protocols/quorum/replica-value.ts'
import type { Runtime } from '../../../../runtime/runtime.ts'
import type { Keyspaces } from '../../state-machine/keyspaces.ts'
import type { ClusterClock } from './cluster-clock.ts'
import type { Peers } from './peers.ts'
import type { PreferenceLists } from './preference-lists.ts'
import { absentReplicaRow, copyOf, headOf, headRow } from './replica-codec.ts'
import { replicaRequest } from './replica-request.ts'
import type { ReplicaTable } from './replica-table.ts'

/** Of one message. */
const KEYS_MAX = 256

interface TombstoneCollectorParts {
  readonly runtime: Runtime
  readonly self: NodeId
  readonly keyspaces: Keyspaces
  readonly copies: ReplicaTable
  readonly preferenceLists: PreferenceLists
  readonly peers: Peers
  readonly clock: ClusterClock
  /** Longer than any message may be on its way. */
  readonly forgetAfterMs: number
}

/** What is known of deleted keys by the nodes that were asked. */
interface Asked {
  readonly node: NodeId
  readonly rows: readonly StoredRow[]
}

/**
 * Forgets that keys were deleted. A node that has an older value would bring it back, so every node is asked first: all that keep the key know that it is
 * deleted, and no other one has it. A node that does not answer keeps all others from forgetting.
 */
export class TombstoneCollector {
  readonly #parts: TombstoneCollectorParts
  #isBusy = false
  #isClosed = false

  constructor(parts: TombstoneCollectorParts) {
    this.#parts = parts
  }

  close(): void {
    this.#isClosed = true
  }

  run(): void {
    if (this.#isBusy) return
    this.#isBusy = true
    this.#next(undefined)
  }

  #next(after: StoredRow | undefined): void {
    const { runtime, copies, preferenceLists, clock, forgetAfterMs } = this.#parts
    const before = new HybridClock(() => Math.max(0, clock.wallMs - forgetAfterMs)).tick()
    const deleted =
      this.#isClosed || preferenceLists.isMoving ? [] : copies.deletedBefore(before, after, KEYS_MAX)
    const last = deleted.at(-1)
    if (last === undefined) {
      this.#isBusy = false
      return
    }
    const beganMs = runtime.clock.monotonicMs()
    this.#forget(deleted, (isAnswered) => {
      if (!isAnswered) {
        this.#isBusy = false
        return
      }
      // Clients have half of the time.
      runtime.timer(runtime.clock.monotonicMs() - beganMs, () => this.#next(last))
    })
  }

  #forget(deleted: readonly StoredRow[], done: (isAnswered: boolean) => void): void {
    const { self, copies, preferenceLists } = this.#parts
    const others = preferenceLists.members.filter((node) => node !== self)
    const keys = deleted.map(({ key }) => absentReplicaRow(key))
    this.#askAll(
      others,
      () => replicaRequest('read', keys),
      (answers) => {
        if (answers === undefined) return done(false)
        const missing = new Map<NodeId, StoredRow[]>(others.map((node) => [node, []]))
        const known = deleted.filter((row, i) => this.#isKnown(row, i, answers, missing))
        const told = others.filter((node) => missing.get(node)!.length > 0)
        this.#askAll(
          told,
          (node) => replicaRequest('write', missing.get(node)!),
          () => {
            if (known.length === 0) return done(true)
            const heads = known.map(headRow)
            this.#askAll(
              others,
              () => replicaRequest('forget', heads),
              () => copies.drop(heads, () => done(true)),
            )
          },
        )
      },
    )
  }

  /** Whether all know that a key is deleted that have to; who does not is noted in `missing`. */
  #isKnown(
    row: StoredRow,
    place: number,
    answers: readonly Asked[],
    missing: ReadonlyMap<NodeId, StoredRow[]>,
  ): boolean {
    const { self, keyspaces, preferenceLists } = this.#parts
    const settings = keyspaces.of(row.key)
    if (settings === undefined) return false
    const keepers = preferenceLists.of(row.key, settings.copies)
    // What a node has that does not keep the key it hands over.
    let isKnown = keepers.includes(self)
    for (const { node, rows } of answers) {
      const copy = copyOf(rows[place]!)
      if (isSameWrite(copy, headOf(row)) || (copy === undefined && !keepers.includes(node))) continue
      isKnown = false
      missing.get(node)!.push(row)
    }
    return isKnown
  }

  /** Undefined when one of them does not answer. */
  #askAll(
    nodes: readonly NodeId[],
    request: (node: NodeId) => ReturnType<typeof replicaRequest>,
    done: (answers: readonly Asked[] | undefined) => void,
  ): void {
    const answers: Asked[] = []
    let left = nodes.length
    if (left === 0) return done(answers)
    for (const node of nodes) {
      this.#parts.peers.ask(node, request(node), ({ rows }) => {
        if (rows !== undefined) answers.push({ node, rows })
        if (--left === 0) done(answers.length === nodes.length ? answers : undefined)
      })
    }
  }
}
