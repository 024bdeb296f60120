import { Queue } from '../../../../foundation/collections/queue.ts'
import type { NodeId } from '../../../../foundation/ids.ts'
import { type ReadPlan, ReadRound } from '../../../../protocols/quorum/read-round.ts'
import type { ReplicaValue } from '../../../../protocols/quorum/replica-value.ts'
import type { RoundEffect, RoundEvent, RoundPlan } from '../../../../protocols/quorum/round.ts'
import { type SessionPlan, SessionRound } from '../../../../protocols/quorum/session-round.ts'
import { type Restamp, WriteRound } from '../../../../protocols/quorum/write-round.ts'
import type { Runtime } from '../../../../runtime/runtime.ts'
import type { ReplicaRequest } from '../../../wire/envelope/envelope.ts'
import type { Peers } from './peers.ts'
import { absentReplicaRow, copyOf, replicaRow } from './replica-codec.ts'
import { replicaRequest } from './replica-request.ts'
import type { ReplicaTable } from './replica-table.ts'
import type { Fenced } from './round-plans.ts'

/** A quorum read or write that has not finished after this time is also sent to further nodes (a hedged request). */
const SLOW_MS = 50

export type RoundEnd = Extract<RoundEffect, { type: 'done' | 'failed' }>

interface Running {
  readonly key: Uint8Array
  readonly epoch: number
  readonly round: { step(event: RoundEvent): RoundEffect[] }
  readonly slowAtMs: number
  /** Receives the result of the quorum read or write. Set to undefined once it has been called. */
  ended: ((end: RoundEnd) => void) | undefined
}

interface RoundsDependencies {
  readonly runtime: Runtime
  readonly self: NodeId
  readonly replicaTable: ReplicaTable
  readonly peers: Peers
  readonly isFenced: (epoch: number) => boolean
}

/**
 * Runs quorum reads and writes. The state machines in `protocols/quorum` decide what to do, and this class performs
 * their requests on the local replica and on other nodes.
 */
export class Rounds {
  readonly #dependencies: RoundsDependencies
  /** The quorum operations in flight, ordered by the time at which they are due to be hedged to further nodes. */
  readonly #running = new Queue<Running>()
  #isWaiting = false

  constructor(dependencies: RoundsDependencies) {
    this.#dependencies = dependencies
  }

  read(key: Uint8Array, plan: Fenced<ReadPlan>, ended: (end: RoundEnd) => void): void {
    const round = new ReadRound(plan)
    this.#start(key, plan.epoch, round, round.start(), ended)
  }

  readInSession(key: Uint8Array, plan: Fenced<SessionPlan>, ended: (end: RoundEnd) => void): void {
    const round = new SessionRound(plan)
    this.#start(key, plan.epoch, round, round.start(), ended)
  }

  write(
    key: Uint8Array,
    copy: ReplicaValue,
    plan: Fenced<RoundPlan>,
    restamp: Restamp,
    ended: (end: RoundEnd, holders: readonly NodeId[]) => void,
  ): void {
    const round = new WriteRound(plan, copy, restamp)
    this.#start(key, plan.epoch, round, round.start(), (end) => ended(end, round.holders))
  }

  #start(
    key: Uint8Array,
    epoch: number,
    round: Running['round'],
    effects: readonly RoundEffect[],
    ended: Running['ended'],
  ): void {
    const slowAtMs = this.#dependencies.runtime.clock.monotonicMs() + SLOW_MS
    const running: Running = { key, epoch, round, slowAtMs, ended }
    this.#carryOut(running, effects)
    if (running.ended === undefined) return
    this.#running.push(running)
    if (!this.#isWaiting) this.#wait(SLOW_MS)
  }

  #wait(delayMs: number): void {
    this.#isWaiting = true
    this.#dependencies.runtime.timer(delayMs, () => {
      this.#isWaiting = false
      const nowMs = this.#dependencies.runtime.clock.monotonicMs()
      for (;;) {
        const first = this.#running.first
        if (first === undefined) return
        if (first.ended !== undefined && first.slowAtMs > nowMs) return this.#wait(first.slowAtMs - nowMs)
        this.#running.shift()
        this.#step(first, { type: 'slow' })
      }
    })
  }

  #step(running: Running, event: RoundEvent): void {
    this.#carryOut(running, running.round.step(event))
  }

  #carryOut(running: Running, effects: readonly RoundEffect[]): void {
    for (const effect of effects) {
      // A round that was held up during a whole ring transition must not use this node's replica either.
      if ('to' in effect && this.#dependencies.isFenced(running.epoch)) {
        this.#step(running, { type: 'silent', from: effect.to, isSent: false })
        continue
      }
      switch (effect.type) {
        case 'read':
          this.#read(running, effect.to)
          break
        case 'write':
          this.#write(running, effect.to, effect.copy)
          break
        case 'done':
        case 'failed': {
          const { ended } = running
          running.ended = undefined
          ended?.(effect)
        }
      }
    }
  }

  #read(running: Running, to: NodeId): void {
    const { self, replicaTable } = this.#dependencies
    const { key } = running
    if (to === self) return this.#step(running, { type: 'found', from: to, copy: replicaTable.get(key) })
    this.#ask(running, to, replicaRequest('read', [absentReplicaRow(key)]), (held) => ({
      type: 'found',
      from: to,
      copy: held,
    }))
  }

  #write(running: Running, to: NodeId, copy: ReplicaValue): void {
    const { self, replicaTable } = this.#dependencies
    const { key } = running
    const row = replicaRow(key, copy)
    const written = (held: ReplicaValue | undefined): RoundEvent => ({
      type: 'written',
      from: to,
      written: copy,
      held: held ?? copy,
    })
    if (to !== self) return this.#ask(running, to, replicaRequest('write', [row]), written)
    replicaTable.write([row], () => this.#step(running, written(replicaTable.get(key))))
  }

  #ask(
    running: Running,
    to: NodeId,
    request: ReplicaRequest,
    onResponse: (held: ReplicaValue | undefined) => RoundEvent,
  ): void {
    this.#dependencies.peers.ask(to, { ...request, limit: running.epoch }, (response) => {
      if (response.rows === undefined)
        return this.#step(running, { type: 'silent', from: to, isSent: response.isSent })
      const [row] = response.rows
      this.#step(running, onResponse(row && copyOf(row)))
    })
  }
}
