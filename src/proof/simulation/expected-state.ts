import type {
  ClaimCommand,
  Command,
  CommandOperation,
  CommandResult,
  CommitCommand,
} from '../../cluster/wire/command/command.ts'
import type { WireChange } from '../../cluster/wire/envelope/change-batch.ts'
import { unreachable } from '../../foundation/assert.ts'
import { concatBytes, equalBytes, text, utf8 } from '../../foundation/bytes.ts'
import type { LeaseId } from '../../foundation/ids.ts'
import { isChunkKey } from '../../ports/key-value/blob-keys.ts'
import { TAGS } from '../../ports/key-value/link-tags.ts'
import { numberedKey } from '../../ports/key-value/numbered-key.ts'
import { LINKS } from '../../ports/key-value/restore-markers.ts'

/**
 * At the end of a run, the simulation waits for rows to expire, except those whose TTL is at least this long (such as
 * job results and job cancellation notices).
 */
const LONG_TTL_MS = 5 * 60_000

/**
 * Converts a key to a string, with distinct strings for distinct keys. If the key is not valid UTF-8, as with index
 * entries, decoding loses information, so the key's byte values are appended.
 */
export function keyText(key: Uint8Array): string {
  const decoded = text(key)
  return decoded.includes('\ufffd') ? `${decoded} (${key.join(' ')})` : decoded
}

export interface ExpectedRow {
  readonly version: number
  readonly value: string
  /** When the row expires, on the replicated clock that log entries carry; `Infinity` if it has no TTL. */
  readonly expiresAtMs: number
  readonly lease: LeaseId | undefined
}

interface ExpectedLease {
  readonly ttlMs: number
  expiresAtMs: number
  readonly keys: Set<string>
}

/** Callbacks for the lease and expiry events of an entry. */
export interface StepEvents {
  /**
   * Called once when a lease passes its deadline on the replicated log's clock. Not called for a lease that was ended
   * explicitly.
   */
  leaseExpired(lease: LeaseId): void
  leaseEnded(lease: LeaseId): void
  leaseGranted(lease: LeaseId, command: Extract<Command, { kind: 'grant-lease' }>): void
  /** A key's TTL has expired. */
  keyExpired(key: string, row: ExpectedRow): void
}

/** An entry's effects differ from the expected ones. */
export class UnexpectedStep extends Error {
  override readonly name = 'UnexpectedStep'
}

/**
 * A simple reference model that checks the real state machine. It receives each command in order, together with the
 * real result and changes, and throws if they differ from what the model expects. It keeps rows and leases in maps, and
 * finds expired ones by a full scan. It does not model deduplication: the real result tells it whether a command was a
 * retry.
 */
export class ExpectedState {
  readonly rows = new Map<string, ExpectedRow>()
  readonly leases = new Map<LeaseId, ExpectedLease>()
  logTimeMs = 0
  /**
   * The last number that each sequence has assigned to an appended row. It is kept even after those rows are deleted.
   */
  readonly #counts = new Map<string, number>()
  readonly #linked = new Set<string>()
  readonly #expiredPerEntryMax: number
  readonly #events: StepEvents
  /** Keys whose TTL may expire during a run, with that TTL. */
  readonly #timed = new Map<string, number>()
  /** Expired leases that still have keys. */
  readonly #over = new Set<LeaseId>()
  /**
   * The number of expired leases that this model has dropped but the real state machine may still have to remove. The
   * real state machine performs a limited number of expiries per log entry, so these leases may use up part of the next
   * entry's limit.
   */
  #carried = 0

  constructor(expiredPerEntryMax: number, events: StepEvents) {
    this.#expiredPerEntryMax = expiredPerEntryMax
    this.#events = events
  }

  /** Whether nothing is left that can expire in this run. */
  get isStill(): boolean {
    return this.#timed.size === 0 && this.leases.size === 0
  }

  /** The shortest TTL of the keys that have yet to expire in this run. */
  get shortestTtlMs(): number {
    return Math.min(...this.#timed.values())
  }

  step(index: number, command: Command, result: CommandResult, changes: readonly WireChange[]): void {
    if (command.kind === 'claim' && result.kind === 'claimed' && result.version === index)
      return this.#claim(index, command, result, changes)
    if (command.logTimeMs > this.logTimeMs) this.logTimeMs = command.logTimeMs
    const happened = command.kind === 'commit' && result.kind === 'committed' && result.version === index
    const all = happened ? this.#numbered(index, command, result) : []
    const own = happened ? effective(all, result) : []
    const operations = [...own, ...this.#changeMarks(all, own)]
    const isInFeed = !own.every(({ key }) => isChunkKey(key))
    const removedCount = changes.length - (isInFeed ? operations.length : 0)
    if (removedCount < 0) throw new UnexpectedStep(`entry ${index} reported too few changes`)
    for (const [i, { ordinal, version }] of changes.entries()) {
      if (ordinal !== i + 1 || version !== index)
        throw new UnexpectedStep(`entry ${index} reported a wrong number of changes`)
    }
    const ending = command.kind === 'end-lease' ? command.lease : undefined
    const firstRemoved = changes.slice(0, removedCount).findLastIndex(({ value }) => value !== undefined) + 1
    const removed = changes.slice(firstRemoved, removedCount)
    const stamps = changes.slice(0, firstRemoved)
    this.#checkStamps(index, stamps, [...removed, ...all])
    this.#remove(index, removed, ending)
    // The tags of removed keys are written before the command's comparisons are checked, and all others afterwards.
    const removedTags = new Set(removed.map(({ key }) => TAGS + keyText(key)))
    this.#putStamps(stamps.filter(({ key }) => removedTags.has(keyText(key))))
    const reported = isInFeed ? changes.slice(removedCount) : undefined
    if (happened) this.#commit(index, { ...command, operations: all }, result, operations, reported)
    this.#putStamps(stamps)
    this.#answer(index, command, result)
  }

  /** An entry may add the tags of the keys that it changes in linked keyspaces. The links' workload judges their times. */
  #checkStamps(index: number, stamps: readonly WireChange[], changed: readonly { key: Uint8Array }[]): void {
    for (const stamp of stamps) {
      const key = keyText(stamp.key)
      if (stamp.value === undefined || !changed.some((each) => TAGS + keyText(each.key) === key))
        throw new UnexpectedStep(`entry ${index} changed ${key} without a command`)
      if (!this.#linked.has(key.split('\0')[1]!))
        throw new UnexpectedStep(`entry ${index} wrote ${key}, although the keyspace was never linked`)
    }
  }

  #putStamps(stamps: readonly WireChange[]): void {
    const lasting = { expiresAtMs: Number.POSITIVE_INFINITY, lease: undefined }
    for (const { key, value, version } of stamps)
      this.rows.set(keyText(key), { version, value: text(value!), ...lasting })
  }

  isLive(lease: LeaseId): boolean {
    const held = this.leases.get(lease)
    return held !== undefined && this.logTimeMs <= held.expiresAtMs
  }

  /**
   * Returns the puts that a commit is expected to add in order to mark rows for reindexing. A row in `changing` gets a
   * mark if its keyspace is indexed and the commit does not update the row's index entries. Keys that are too long to
   * be marked are not modelled, because no workload writes them.
   */
  #changeMarks(all: readonly CommandOperation[], changing: readonly CommandOperation[]): CommandOperation[] {
    return changing.flatMap(({ key }): CommandOperation[] => {
      const [, keyspace, rest] = /^([^+\0][^\0]*)\0(.*)$/s.exec(text(key)) ?? []
      if (keyspace === undefined || !this.rows.has(`+index\0${keyspace}\0defs`)) return []
      const [record, mark] = ['row', 'dirty'].map((part) => utf8(`+index\0${keyspace}\0${part}\0${rest}`))
      const isForeign = !all.some((other) => equalBytes(other.key, record!) || equalBytes(other.key, mark!))
      return isForeign ? [{ kind: 'put', key: mark!, value: new Uint8Array(0) }] : []
    })
  }

  /**
   * Checks a `claim` command, which moves rows from source prefixes to target prefixes, by replaying it as the
   * equivalent commit of deletes and puts. Whether it chose the right rows is left to the conformance tests.
   */
  #claim(
    index: number,
    command: ClaimCommand,
    { version, selected }: Extract<CommandResult, { kind: 'claimed' }>,
    changes: readonly WireChange[],
  ): void {
    const operations = selected.flatMap(({ rows }, at) =>
      rows.flatMap(({ key, value }): CommandOperation[] => {
        const source = command.selections[at]!.sources.find(({ prefix }) =>
          equalBytes(prefix, key.subarray(0, prefix.length)),
        )
        if (source === undefined || this.rows.get(keyText(key))?.value !== text(value))
          throw new UnexpectedStep(
            `entry ${index} claimed ${keyText(key)}, which its sources do not have with that value`,
          )
        const moved = concatBytes([source.into, key.subarray(source.prefix.length)])
        return [
          { kind: 'delete', key },
          { kind: 'put', key: moved, value: concatBytes([command.label, value]) },
        ]
      }),
    )
    const expired = new Set(
      changes.slice(0, changes.length - operations.length).map(({ key }) => keyText(key)),
    )
    const existed = operations.map(({ key }) => this.rows.has(keyText(key)) && !expired.has(keyText(key)))
    const commit = { ...command, kind: 'commit', idempotencyKey: '', operations } as const
    this.step(index, commit, { kind: 'committed', version, existed }, changes)
  }

  #remove(index: number, removed: readonly WireChange[], ending: LeaseId | undefined): void {
    for (const [id, lease] of this.leases) {
      if (this.logTimeMs <= lease.expiresAtMs || this.#over.has(id)) continue
      this.#over.add(id)
      this.#events.leaseExpired(id)
    }
    let expired = 0
    for (const change of removed) {
      const key = keyText(change.key)
      const row = this.rows.get(key)
      if (change.value !== undefined || row === undefined)
        throw new UnexpectedStep(`entry ${index} changed ${key} without a command`)
      const isDue = this.#isDue(row)
      const isEnded = row.lease !== undefined && row.lease === ending
      if (!isDue && !isEnded) throw new UnexpectedStep(`entry ${index} removed ${key} before its expiry`)
      // Count the rows that this log entry expired, to check the limit on expiries per entry. A row past its deadline
      // counts even if the entry also ends its lease, because the state machine may have expired the row first.
      if (isDue) expired++
      if (isDue && row.lease === undefined) this.#events.keyExpired(key, row)
      this.#drop(key, row)
    }
    let gone = 0
    for (const id of this.#over) {
      if (this.leases.get(id)!.keys.size > 0) continue
      this.#over.delete(id)
      this.leases.delete(id)
      gone++
    }
    const isBounded = expired + gone + this.#carried >= this.#expiredPerEntryMax
    if (!isBounded) {
      const left = this.#firstDue(ending)
      if (left !== undefined) throw new UnexpectedStep(`entry ${index} left ${left} after its expiry`)
      this.#carried = 0
    } else this.#carried += gone
  }

  #firstDue(ending: LeaseId | undefined): string | undefined {
    for (const id of this.#over) if (id !== ending) return `keys of lease ${id}`
    for (const key of this.#timed.keys()) if (this.#isDue(this.rows.get(key)!)) return key
    return undefined
  }

  #isDue({ expiresAtMs, lease }: ExpectedRow): boolean {
    return this.logTimeMs > (lease === undefined ? expiresAtMs : this.leases.get(lease)!.expiresAtMs)
  }

  /**
   * Converts appends to puts. An append reserves `count` numbers of its sequence, and its row is stored under the
   * last.
   */
  #numbered(
    index: number,
    { operations }: CommitCommand,
    { numbers }: Extract<CommandResult, { kind: 'committed' }>,
  ): readonly Exclude<CommandOperation, { kind: 'append' }>[] {
    return operations.map((operation, i) => {
      if (operation.kind !== 'append') return operation
      const { key, count = 1, ...rest } = operation
      const sequence = keyText(key)
      const last = (this.#counts.get(sequence) ?? 0) + count
      if (numbers?.[i] !== last)
        throw new UnexpectedStep(
          `entry ${index} gave ${sequence} the number ${numbers?.[i]}, and ${last} was next`,
        )
      this.#counts.set(sequence, last)
      return { ...rest, kind: 'put', key: numberedKey(key, last) }
    })
  }

  #commit(
    index: number,
    { comparisons, operations: all }: CommitCommand,
    result: Extract<CommandResult, { kind: 'committed' }>,
    operations: readonly CommandOperation[],
    changes: readonly WireChange[] | undefined,
  ): void {
    for (const { key, version } of comparisons) {
      if ((this.rows.get(keyText(key))?.version ?? 0) !== version)
        throw new UnexpectedStep(
          `entry ${index} was applied although ${keyText(key)} does not have version ${version}`,
        )
    }
    for (const [i, operation] of all.entries()) {
      const existed = this.rows.has(keyText(operation.key))
      if (result.existed[i] !== existed)
        throw new UnexpectedStep(
          `entry ${index} wrongly reported existed = ${!existed} for ${keyText(operation.key)}`,
        )
    }
    for (const [i, operation] of operations.entries()) {
      const key = keyText(operation.key)
      const change = changes?.[i]
      const row = this.rows.get(key)
      if (
        change &&
        (keyText(change.key) !== key || (change.value === undefined) !== (operation.kind === 'delete'))
      )
        throw new UnexpectedStep(`entry ${index} did not report its change to ${key}`)
      if (operation.kind === 'delete') {
        if (row !== undefined) this.#drop(key, row)
        continue
      }
      const { lease, ttlMs } = operation
      if (lease !== undefined && !this.isLive(lease))
        throw new UnexpectedStep(`entry ${index} put ${key} with lease ${lease}, which does not exist`)
      if (row !== undefined) this.#drop(key, row)
      const value = text(operation.value)
      if (change && text(change.value!) !== value)
        throw new UnexpectedStep(`entry ${index} reported a different value for ${key}`)
      const expiresAtMs = ttlMs === undefined ? Number.POSITIVE_INFINITY : this.logTimeMs + ttlMs
      this.rows.set(key, { version: result.version, value, expiresAtMs, lease })
      if (ttlMs !== undefined && ttlMs < LONG_TTL_MS) this.#timed.set(key, ttlMs)
      if (lease !== undefined) this.leases.get(lease)!.keys.add(key)
      if (key.startsWith(LINKS)) this.#linked.add(key.split('\0')[1]!)
    }
  }

  #answer(index: number, command: Command, result: CommandResult): void {
    switch (command.kind) {
      case 'commit':
        if (result.kind === 'lease-gone' && this.isLive(result.lease))
          throw new UnexpectedStep(
            `entry ${index} reported that lease ${result.lease} is missing, but it exists`,
          )
        return
      case 'grant-lease': {
        if (result.kind !== 'lease-granted' || result.lease !== index) return
        const expiresAtMs = this.logTimeMs + command.ttlMs
        this.leases.set(result.lease, { ttlMs: command.ttlMs, expiresAtMs, keys: new Set() })
        return this.#events.leaseGranted(result.lease, command)
      }
      case 'keep-leases':
        if (result.kind !== 'leases-kept') return
        for (const [i, id] of command.leases.entries()) {
          if (result.kept[i] !== this.isLive(id))
            throw new UnexpectedStep(
              `entry ${index} wrongly reported kept = ${result.kept[i]} for lease ${id}`,
            )
          if (!result.kept[i]) continue
          const lease = this.leases.get(id)!
          lease.expiresAtMs = this.logTimeMs + lease.ttlMs
        }
        return
      case 'end-lease': {
        if (result.kind !== 'lease-ended') return
        const { lease } = command
        if (result.existed !== this.isLive(lease))
          throw new UnexpectedStep(
            `entry ${index} wrongly reported existed = ${result.existed} for lease ${lease}`,
          )
        const key = this.leases.get(lease)?.keys.values().next().value
        if (key !== undefined)
          throw new UnexpectedStep(`entry ${index} ended lease ${lease} without deleting ${key}`)
        if (result.existed) this.#events.leaseEnded(lease)
        this.leases.delete(lease)
        this.#over.delete(lease)
        return
      }
      case 'claim':
      case 'open-session':
      case 'end-session':
      case 'advance-time':
      case 'raise-protocol':
      case 'compare-copies':
      case 'set-wall-clock':
      case 'found-cluster':
      case 'set-format':
        return
      default:
        return unreachable(command)
    }
  }

  #drop(key: string, { lease }: ExpectedRow): void {
    this.rows.delete(key)
    this.#timed.delete(key)
    if (lease !== undefined) this.leases.get(lease)?.keys.delete(key)
  }
}

/**
 * Filters a commit's operations down to those that changed a row: all puts, and the deletes of keys that existed. The
 * reported changes must match these.
 */
function effective<Each extends CommandOperation>(
  operations: readonly Each[],
  { existed }: Extract<CommandResult, { kind: 'committed' }>,
): readonly Each[] {
  return operations.filter(({ kind }, i) => kind === 'put' || existed[i])
}
