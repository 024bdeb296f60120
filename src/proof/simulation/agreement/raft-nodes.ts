import { text, utf8 } from '../../../foundation/bytes.ts'
import { logIndex, type NodeId, term } from '../../../foundation/ids.ts'
import type { CoreEffect, CoreEvent, LeadershipView, LogCore } from '../../../protocols/core.ts'
import { raftDefaults } from '../../../protocols/raft/config.ts'
import type { Effect, HardState, Role } from '../../../protocols/raft/effect.ts'
import type { Entry } from '../../../protocols/raft/entry.ts'
import type { RaftEvent } from '../../../protocols/raft/event.ts'
import type { AppendRequest, Message } from '../../../protocols/raft/message.ts'
import { Raft } from '../../../protocols/raft/raft.ts'
import type { Runtime } from '../../../runtime/runtime.ts'
import type { LogProtocol } from './run-log.ts'

/** Raft's heartbeat interval. The other simulated protocols use the same timing, so that results are comparable. */
const HEARTBEAT_MS = 100
const ELECTION_MS = 200
/** Raft draws each election timeout between one and two times `ELECTION_MS`. */
export const ELECTION_MS_MAX: number = 2 * ELECTION_MS

/** An entry with its data as a string, because messages are sent as JSON. */
type Told = Omit<Entry, 'data'> & { readonly data: string }
export type SentByRaft =
  Exclude<Message, AppendRequest> | (Omit<AppendRequest, 'entries'> & { readonly entries: readonly Told[] })

export interface RaftStanding extends LeadershipView {
  readonly role: Role
}

export interface RaftSaved {
  readonly hardState: HardState
  readonly entries: readonly Entry[]
}

/**
 * Adapts Dure's own Raft implementation to the replicated-log simulation. The no-op entry that a new leader appends is
 * reported as the empty value `''`.
 */
export const raftNodes: LogProtocol<SentByRaft, RaftSaved> = {
  make: (self, nodes, runtime, saved) => new RaftLog(self, nodes, runtime, saved),
  emptyValue: '',
  downMax: (nodes) => Math.floor((nodes - 1) / 2),
  byzantineNodesMax: () => 0,
}

class RaftWithTimer extends Raft {
  get timeoutAtMs(): number | undefined {
    return this.role === 'leader' ? undefined : this.electionDeadlineMs
  }
}

export class RaftLog implements LogCore<SentByRaft, RaftSaved> {
  readonly #raft: RaftWithTimer
  readonly #runtime: Runtime
  #hardState: HardState
  #entries: readonly Entry[]
  /** How far `timeOut` has advanced the clock that Raft sees. */
  #skippedMs = 0

  constructor(self: NodeId, nodes: readonly NodeId[], runtime: Runtime, saved: RaftSaved | undefined) {
    const start = { index: logIndex(0), term: term(0) }
    this.#runtime = runtime
    this.#hardState = saved?.hardState ?? { term: start.term, vote: undefined, commitIndex: start.index }
    this.#entries = saved?.entries ?? []
    const membership = { voters: nodes, votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }
    this.#raft = new RaftWithTimer(
      {
        ...raftDefaults,
        id: self,
        heartbeatIntervalMs: HEARTBEAT_MS,
        electionTimeoutMs: ELECTION_MS,
        random: () => runtime.random.next(),
      },
      {
        hardState: this.#hardState,
        log: { base: start, entries: this.#entries },
        applied: { ...start, membership },
      },
    )
  }

  get standing(): RaftStanding {
    const { role } = this.#raft
    return { term: this.#hardState.term, isLeader: role === 'leader', role }
  }

  /** The time until the election timer runs out. A leader has none. */
  get timeoutInMs(): number | undefined {
    const { timeoutAtMs } = this.#raft
    return timeoutAtMs === undefined ? undefined : timeoutAtMs - this.#nowMs
  }

  /** Lets the election timer run out now, by advancing this node's clock. */
  timeOut(): readonly CoreEffect<SentByRaft, RaftSaved>[] {
    // Without this tick, Raft could take the jump of its clock for a process pause, and wait.
    const effects = this.#step({ type: 'tick', nowMs: this.#nowMs })
    this.#skippedMs += Math.ceil(this.timeoutInMs ?? 0) + 1
    return [...effects, ...this.#step({ type: 'tick', nowMs: this.#nowMs })]
  }

  propose(value: string): readonly CoreEffect<SentByRaft, RaftSaved>[] {
    const data = utf8(value)
    const isThere = this.#entries.some((entry) => text(entry.data) === value)
    if (this.#raft.role !== 'leader' || isThere) return []
    return this.#step({ type: 'propose', nowMs: this.#nowMs, token: 0, commands: [data] })
  }

  step(event: CoreEvent<SentByRaft>): readonly CoreEffect<SentByRaft, RaftSaved>[] {
    if (event.type !== 'received') return this.#step({ type: 'tick', nowMs: this.#nowMs })
    return this.#step({ type: 'message', nowMs: this.#nowMs, message: heard(event.message) })
  }

  get #nowMs(): number {
    return this.#runtime.clock.monotonicMs() + this.#skippedMs
  }

  #step(event: RaftEvent): CoreEffect<SentByRaft, RaftSaved>[] {
    const done: CoreEffect<SentByRaft, RaftSaved>[] = []
    const effects: Effect[] = [...this.#raft.step(event)]
    for (const effect of effects) {
      switch (effect.type) {
        case 'send':
          done.push({ type: 'send', to: effect.message.to, message: told(effect.message) })
          break
        case 'persist': {
          const { hardState = this.#hardState, entries, sequence } = effect
          const first = entries[0]?.index ?? logIndex(this.#entries.length + 1)
          this.#hardState = hardState
          this.#entries = [...this.#entries.slice(0, first - 1), ...entries]
          done.push({ type: 'save', saved: { hardState, entries: this.#entries } })
          effects.push(...this.#raft.step({ type: 'persisted', nowMs: this.#nowMs, sequence }))
          break
        }
        case 'apply':
          for (const { index, data } of effect.entries) {
            done.push({ type: 'decided', place: index - 1, value: text(data) })
          }
          break
        case 'deadline':
          done.push({ type: 'timer', timer: 'deadline', delayMs: Math.max(0, effect.atMs - this.#nowMs) })
      }
    }
    return done
  }
}

function told(message: Message): SentByRaft {
  if (message.type !== 'append-request') return message
  return { ...message, entries: message.entries.map((entry) => ({ ...entry, data: text(entry.data) })) }
}

function heard(message: SentByRaft): Message {
  if (message.type !== 'append-request') return message
  return { ...message, entries: message.entries.map((entry) => ({ ...entry, data: utf8(entry.data) })) }
}
