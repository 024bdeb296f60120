import { expect } from 'vitest'
import { text, utf8 } from '../../../../foundation/bytes.ts'
import { groupId, leaseId, logIndex, nodeId, sessionId, term } from '../../../../foundation/ids.ts'
import type { ClaimSource } from '../../../../ports/key-value/claim.ts'
import type { Entry } from '../../../../protocols/raft/entry.ts'
import type { Runtime } from '../../../../runtime/runtime.ts'
import { Simulation } from '../../../../runtime/simulated/simulation.ts'
import { DurableTables } from '../../../storage/table/memory/durable-tables.ts'
import { MemoryTableStore } from '../../../storage/table/memory/memory-table-store.ts'
import type { RowChange, Table, TablePosition } from '../../../storage/table/table.ts'
import { encodeCommand } from '../../../wire/command/codec.ts'
import type {
  ClaimCommand,
  Command,
  CommandResult,
  CommitCommand,
  GrantLeaseCommand,
} from '../../../wire/command/command.ts'
import type { OwnedKeyRange } from '../catalog/owned-key-range.ts'
import { StateMachine, type StateMachineBounds } from '../state-machine.ts'

const membership = {
  voters: [nodeId(1)],
  votersOutgoing: [],
  learners: [],
  learnersNext: [],
  autoLeave: false,
}

/** A test harness: a state machine on an in-memory table, with simulated flushes and crashes. */
export class Machine {
  readonly #durable = new DurableTables()
  readonly #world = new Simulation({ seed: 1 })
  readonly #runtime: Runtime
  readonly #bounds: StateMachineBounds | undefined
  readonly #partition: OwnedKeyRange | undefined
  #table: Table
  machine: StateMachine
  index = 0
  /** The applied entries after the base index at which the log was truncated. */
  #log = { base: { index: logIndex(0) }, entries: [] as Entry[] }

  constructor(bounds?: StateMachineBounds, partition?: OwnedKeyRange) {
    this.#partition = partition
    this.#bounds = bounds
    let runtime: Runtime | undefined
    this.#world.spawn('machine', { promises: false }).start((own) => (runtime = own))
    this.#world.run({ untilMs: 0 })
    this.#runtime = runtime!
    this.#table = this.#open()
    this.machine = new StateMachine(this.#table, this.#bounds, undefined, undefined, partition)
  }

  apply(command: Command | Uint8Array, index = this.index + 1): CommandResult {
    this.index = index
    const data = command instanceof Uint8Array ? command : encodeCommand(command)
    this.#log.entries[index - this.#log.base.index - 1] = {
      index: logIndex(index),
      term: term(1),
      kind: 'command',
      data,
    }
    return this.machine.apply(data, { index: logIndex(index), term: term(1), membership })
  }

  /** Applies the log entry at `index` again. */
  again(index: number): CommandResult {
    return this.apply(this.#log.entries[index - this.#log.base.index - 1]!.data, index)
  }

  /** Discards the log up to `index` even if the change feed still refers to it, to simulate lost entries. */
  cutLog(index: number): void {
    const { base, entries } = this.#log
    this.#log = { base: { index: logIndex(index) }, entries: entries.slice(index - base.index) }
  }

  read(key: string): string | undefined {
    const { value } = this.machine.get(utf8(key))
    return value === undefined ? undefined : text(value)
  }

  /** The table's applied position. */
  get position(): TablePosition {
    return this.#table.position
  }

  /** Flushes the table and truncates the unneeded log. For `logBytesMax`, see `ChangeFeed`. */
  flush(logBytesMax?: number): void {
    let isDone = false
    let neededAfter: number | undefined
    this.#table.flush(
      () => (isDone = true),
      () => (neededAfter = this.machine.prepareFlush(logBytesMax)),
    )
    this.#world.runUntil(() => isDone, { withinMs: 1_000 })
    this.cutLog(neededAfter ?? this.#table.position.index)
  }

  /** The number of retained log entries. */
  get logLength(): number {
    return this.#log.entries.length
  }

  /** Discards the unflushed state. Returns the last applied index. */
  crash(): number {
    this.#table = this.#open()
    this.machine = new StateMachine(this.#table, this.#bounds, this.#log, undefined, this.#partition)
    this.index = this.#table.position.index
    return this.index
  }

  /** All rows, keys and values in hex. */
  rows(): [string, string][] {
    const hex = (bytes: Uint8Array) => bytes.toHex()
    return [...this.#table.scan(new Uint8Array(0), undefined)].map(({ key, value }) => [hex(key), hex(value)])
  }

  /** Commits the rows and returns the table. */
  tableOf(changes: readonly RowChange[]): Table {
    this.#table.commit(changes, this.#table.position)
    return this.#table
  }

  /** Deletes all rows with this key prefix directly from the table, to simulate a table written by an older version. */
  forget(inSpace: number): void {
    const rows = [...this.#table.scan(new Uint8Array([inSpace]), new Uint8Array([inSpace + 1]))]
    const changes = rows.map(({ key }) => ({ key, value: undefined }))
    this.#table.commit(changes, this.#table.position)
    this.machine = new StateMachine(this.#table, this.#bounds)
  }

  /** The changes that a watch from `after` would receive. */
  changes(after: number = this.machine.feed.compactedIndex): string[] {
    return [...this.machine.feed.after(after)].map(
      ({ index, changes }) =>
        `${index}: ${changes
          .map(({ key, value, ordinal, version }) => {
            expect(version).toBe(index)
            const shown = value === undefined ? '' : ` = ${text(value).slice(0, 8)}`
            return `${ordinal} ${value === undefined ? 'delete' : 'put'} ${text(key)}${shown}`
          })
          .join(', ')}`,
    )
  }

  #open(): Table {
    return new MemoryTableStore({ runtime: this.#runtime, durable: this.#durable }).open(
      groupId(0),
      membership,
    )
  }
}

export const commit = (fields: Partial<CommitCommand>): CommitCommand => ({
  kind: 'commit',
  logTimeMs: 0,
  session: sessionId(0),
  sequence: 0,
  lowWater: 0,
  idempotencyKey: '',
  comparisons: [],
  operations: [],
  ...fields,
})
export const claim = (fields: Partial<ClaimCommand>): ClaimCommand => ({
  kind: 'claim',
  logTimeMs: 0,
  session: sessionId(0),
  sequence: 0,
  lowWater: 0,
  comparisons: [],
  selections: [],
  label: utf8('w:'),
  skipMarker: undefined,
  ...fields,
})
export const source = (prefix: string, into: string): ClaimSource => ({
  prefix: utf8(prefix),
  from: utf8(''),
  into: utf8(into),
})
/** A put without a TTL or lease. */
export const put = (key: string, value: string) => ({
  kind: 'put' as const,
  key: utf8(key),
  value: utf8(value),
})
export const openSession = (logTimeMs = 0): Command => ({ kind: 'open-session', logTimeMs })
export const endSession = (session: number): Command => ({
  kind: 'end-session',
  logTimeMs: 0,
  session: sessionId(session),
})

export const remove = (key: string) => ({ kind: 'delete' as const, key: utf8(key) })
export const grant = (ttlMs: number, logTimeMs = 0): GrantLeaseCommand => ({
  kind: 'grant-lease',
  logTimeMs,
  session: sessionId(0),
  sequence: 0,
  lowWater: 0,
  ttlMs,
})
export const keep = (leases: readonly number[], logTimeMs = 0): Command => ({
  kind: 'keep-leases',
  logTimeMs,
  leases: leases.map(leaseId),
})
export const end = (lease: number, logTimeMs = 0): Command => ({
  kind: 'end-lease',
  logTimeMs,
  lease: leaseId(lease),
})
export const advance = (logTimeMs: number): Command => ({ kind: 'advance-time', logTimeMs })
/** An append that takes two sequence numbers. */
export const append = (key: string, value: string) => ({
  ...put(key, value),
  kind: 'append' as const,
  count: 2,
})
