import { LINKS } from '../../../../ports/key-value/restore-markers.ts'
import type { Raft } from '../../../../protocols/raft/raft.ts'
import type { Runtime } from '../../../../runtime/runtime.ts'
import type { Table } from '../../../storage/table/table.ts'
import { encodeCommand } from '../../../wire/command/codec.ts'
import { LINK_STAMPS_VERSION } from '../../../wire/protocol-version.ts'
import type { StateMachine } from '../../state-machine/state-machine.ts'

/** The wall clock is announced again when it has moved this far against log time. */
const DRIFT_MS_MAX = 5

interface WallClockDependencies {
  readonly id: number
  readonly runtime: Runtime
  readonly raft: Raft
  readonly table: Table
  readonly stateMachine: StateMachine
}

/**
 * Puts the leader's wall clock into the log, so that every replica gives a write to a linked keyspace the same
 * timestamp (`LinkedKeyspaces`). Log time alone cannot be compared between clusters, and stands still without a leader.
 * A cluster without links logs nothing.
 */
export class WallClock {
  readonly #dependencies: WallClockDependencies
  /** The wall-clock time at log time 0, as this leader last announced it. */
  #offsetMs: number | undefined
  #awaitedIndex = 0

  constructor(dependencies: WallClockDependencies) {
    this.#dependencies = dependencies
  }

  /**
   * Whether writes must wait, because entries that are not applied yet may turn stamping on. A write behind them would
   * be stamped without this leader's clock.
   */
  get holdsWrites(): boolean {
    const { raft, table } = this.#dependencies
    return table.position.index < this.#awaitedIndex && raft.role === 'leader'
  }

  /** Called when this node becomes the leader. */
  start(): void {
    const { id, raft, table, stateMachine } = this.#dependencies
    this.#offsetMs = undefined
    const mayHaveLinks =
      id === 0 &&
      (stateMachine.hasLinks ||
        raft
          .entriesAfter(table.position)
          .some(({ data }) => Buffer.from(data.buffer, data.byteOffset, data.length).includes(LINKS)))
    this.#awaitedIndex = mayHaveLinks ? raft.lastIndex : 0
  }

  /** Called after the leader has proposed commands of its own, one of which may raise the protocol version. */
  proposedHousekeeping(): void {
    const { raft, stateMachine } = this.#dependencies
    if (stateMachine.hasLinks && stateMachine.protocolVersion < LINK_STAMPS_VERSION)
      this.#awaitedIndex = raft.lastIndex
  }

  /** Calls `propose` with a `set-wall-clock` command, if the commands that follow at `logTimeMs` need one. */
  announce(logTimeMs: number, propose: (command: Uint8Array) => void): void {
    const { runtime, raft, stateMachine } = this.#dependencies
    if (stateMachine.protocolVersion < LINK_STAMPS_VERSION || raft.role !== 'leader') return
    const wallMs = Math.max(Math.floor(runtime.clock.wallMs()), 0)
    const offsetMs = wallMs - logTimeMs
    if (this.#offsetMs !== undefined && Math.abs(offsetMs - this.#offsetMs) <= DRIFT_MS_MAX) return
    const { lastIndex } = raft
    propose(encodeCommand({ kind: 'set-wall-clock', logTimeMs: Math.floor(logTimeMs), wallMs }))
    if (raft.lastIndex > lastIndex) this.#offsetMs = offsetMs
  }
}
