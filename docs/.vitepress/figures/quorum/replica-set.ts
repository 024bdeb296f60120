// One key on a few replicas in memory. The store's own rounds decide whom to ask, what to return and what to repair.
import { type NodeId, nodeId } from '../../../../src/foundation/ids.ts'
import { ReadRound } from '../../../../src/protocols/quorum/read-round.ts'
import { mergeReplicaValues, type ReplicaValue } from '../../../../src/protocols/quorum/replica-value.ts'
import type { RoundEffect, RoundEvent, RoundPlan } from '../../../../src/protocols/quorum/round.ts'
import { WriteRound } from '../../../../src/protocols/quorum/write-round.ts'

/** A request of the last call to one replica, with the version that was read or written. */
export type Exchange =
  { readonly type: 'found' | 'stored' | 'repaired'; readonly version: number } | { readonly type: 'lost' }

export interface Replica {
  readonly id: NodeId
  value: ReplicaValue
  isCutOff: boolean
  exchanges: Exchange[]
}

export interface Outcome {
  readonly type:
    | 'start'
    | 'cut'
    | 'reconnected'
    | 'readQuorumChanged'
    | 'written'
    | 'unknown'
    | 'read'
    | 'repaired'
    | 'unacknowledged'
    | 'stale'
    | 'backwards'
    | 'unavailable'
  /** The version that the call wrote or returned, or that the cut-off or reconnected replica holds. */
  readonly version: number
}

/** The figure shows only versions, so the timestamp stands for the value. */
const valueWith = (version: number): ReplicaValue => ({
  stamp: version,
  writer: nodeId(1),
  value: new Uint8Array(),
})

export const START: Outcome = { type: 'start', version: 1 }

export class ReplicaSet {
  readonly replicas: readonly Replica[]
  readonly writeQuorum: number
  #readQuorum: number
  #sentVersion = START.version
  #acknowledgedVersion = START.version
  #returnedVersion = START.version

  constructor({ copies, write, read }: Readonly<Record<'copies' | 'write' | 'read', number>>) {
    this.#readQuorum = read
    this.writeQuorum = write
    this.replicas = Array.from({ length: copies }, (_, i) => ({
      id: nodeId(i + 1),
      value: valueWith(START.version),
      isCutOff: false,
      exchanges: [],
    }))
  }

  get nextVersion(): number {
    return this.#sentVersion + 1
  }

  get acknowledgedVersion(): number {
    return this.#acknowledgedVersion
  }

  /** The newest version that any read has returned. */
  get returnedVersion(): number {
    return this.#returnedVersion
  }

  get readQuorum(): number {
    return this.#readQuorum
  }

  /** Keeps the values, and clears the requests of the last call, which used another quorum. */
  changeReadQuorum(quorum: number): Outcome {
    this.#clearExchanges()
    this.#readQuorum = quorum
    return { type: 'readQuorumChanged', version: this.#acknowledgedVersion }
  }

  toggle(replica: Replica): Outcome {
    this.#clearExchanges()
    replica.isCutOff = !replica.isCutOff
    return { type: replica.isCutOff ? 'cut' : 'reconnected', version: replica.value.stamp }
  }

  write(): Outcome {
    const version = ++this.#sentVersion
    // With one writer, no replica has a newer value, so the write never needs another timestamp.
    const round = new WriteRound(this.#plan(this.writeQuorum), valueWith(version), () => undefined)
    if (this.#run(round, 'stored') === undefined) return { type: 'unknown', version }
    this.#acknowledgedVersion = version
    return { type: 'written', version }
  }

  read(): Outcome {
    const round = new ReadRound({
      ...this.#plan(this.#readQuorum),
      repairsFirst: true,
      allowsPartialQuorum: false,
    })
    const version = this.#run(round, 'repaired')?.stamp
    if (version === undefined) return { type: 'unavailable', version: this.#acknowledgedVersion }
    this.#returnedVersion = Math.max(this.#returnedVersion, version)
    if (version < this.#acknowledgedVersion) return { type: 'stale', version }
    if (version < this.#returnedVersion) return { type: 'backwards', version }
    const hasRepaired = this.replicas.some(({ exchanges }) => exchanges.at(-1)?.type === 'repaired')
    if (hasRepaired) return { type: 'repaired', version }
    return { type: version > this.#acknowledgedVersion ? 'unacknowledged' : 'read', version }
  }

  #plan(needed: number): RoundPlan {
    return { homes: this.replicas.map(({ id }) => id), substitutes: [], needed }
  }

  /** Delivers all requests of a round, also those in flight when it ends. Returns its value, unless it fails. */
  #run(round: ReadRound | WriteRound, writeType: 'stored' | 'repaired'): ReplicaValue | undefined {
    this.#clearExchanges()
    const effects = round.start()
    // The loop also visits the effects that it appends.
    for (const effect of effects)
      if ('to' in effect) effects.push(...round.step(this.#respond(effect, writeType)))
    return effects.find((effect) => effect.type === 'done')?.copy
  }

  #respond(request: Extract<RoundEffect, { to: NodeId }>, writeType: 'stored' | 'repaired'): RoundEvent {
    const from = request.to
    const replica = this.replicas[from - 1]!
    if (replica.isCutOff) {
      replica.exchanges.push({ type: 'lost' })
      return { type: 'silent', from, isSent: true }
    }
    if (request.type === 'read') {
      replica.exchanges.push({ type: 'found', version: replica.value.stamp })
      return { type: 'found', from, copy: replica.value }
    }
    replica.value = mergeReplicaValues(replica.value, request.copy)!
    replica.exchanges.push({ type: writeType, version: request.copy.stamp })
    return { type: 'written', from, written: request.copy, held: replica.value }
  }

  #clearExchanges(): void {
    for (const replica of this.replicas) replica.exchanges = []
  }
}
