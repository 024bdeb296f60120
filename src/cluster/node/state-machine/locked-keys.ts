import { compareBytes, equalBytes } from '../../../foundation/bytes.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import { intentKey, keyOfIntent } from '../../../protocols/partitions/intent.ts'
import { characters } from '../../../protocols/partitions/split-rule.ts'
import type { Row, Table } from '../../storage/table/table.ts'
import type { CommandResult, CommitCommand } from '../../wire/command/command.ts'
import { ROW_HEAD_BYTES, rowAttachment, storedRow, userRowKey } from './row.ts'

/**
 * The keys of a partition that cross-partition transactions hold through intents. No other commit can write
 * or depend on such a key until the transaction is decided.
 */
export class LockedKeys {
  readonly #table: Table
  /** Keyed by the key as a string with one character per byte. */
  readonly #held = new Map<string, { readonly key: Uint8Array; readonly row: Uint8Array }>()

  constructor(table: Table) {
    this.#table = table
  }

  load(): void {
    this.#held.clear()
    for (const kind of ['put', 'read'] as const) {
      const { from, to } = prefixRange(intentKey(new Uint8Array(0), kind))
      for (const row of this.#table.scan(userRowKey(from), userRowKey(to!)))
        this.changed(storedRow(row).key, true)
    }
  }

  /** Called when a row is written or deleted. */
  changed(row: Uint8Array, exists: boolean): void {
    const key = keyOfIntent(row)
    if (key === undefined) return
    const name = characters(key)
    if (exists) this.#held.set(name, { key: key.slice(), row: row.slice() })
    else if (equalBytes(this.#held.get(name)?.row ?? key, row)) this.#held.delete(name)
  }

  has(key: Uint8Array): boolean {
    return this.#held.size > 0 && this.#held.has(characters(key))
  }

  get keys(): readonly Uint8Array[] {
    return [...this.#held.values()].map(({ key }) => key)
  }

  /** Returns the refusal of a commit, or undefined if it may proceed. */
  refusalOf(command: CommitCommand): CommandResult | undefined {
    const held = this.#heldFrom(command)
    if (held !== undefined) return { kind: 'key-held', key: held }
    return undefined
  }

  /**
   * Refuses an intent on a key that has a TTL or lease. It applies only before `SHARED_LEASES_VERSION`, when
   * expiry does not wait for intents.
   */
  refusalOfExpiring(command: CommitCommand): CommandResult | undefined {
    for (const { kind, key } of command.operations) {
      const on = kind === 'put' ? keyOfIntent(key) : undefined
      const row = on && this.#table.get(userRowKey(on), ROW_HEAD_BYTES)
      // The key could expire before the transaction ends, which would invalidate its read.
      if (row !== undefined && rowAttachment(row) !== undefined) return withTimeToLive
    }
    return undefined
  }

  /**
   * Finds a key of the commit that another transaction holds. A commit that compares the intent is aware of
   * it, and may remove it.
   */
  #heldFrom({ comparisons, ranges = [], operations }: CommitCommand): Uint8Array | undefined {
    if (this.#held.size === 0) return undefined
    const known = new Set(
      comparisons.flatMap(({ key, version }) => {
        const on = version === 0 ? undefined : keyOfIntent(key)
        return on === undefined ? [] : [characters(on)]
      }),
    )
    for (const { key } of [...operations, ...comparisons]) {
      const on = keyOfIntent(key) ?? key
      const name = characters(on)
      if (this.#held.has(name) && !known.has(name)) return on
    }
    for (const { from, to } of ranges) for (const key of this.#within(from, to)) return key
    return undefined
  }

  /** The intents on keys that are read, as rows of the table. */
  intentsOn(keys: readonly Uint8Array[]): Row[] {
    if (this.#held.size === 0) return []
    return this.#rowsOf(keys.filter((key) => this.#held.has(characters(key))))
  }

  intentsWithin(from: Uint8Array, to: Uint8Array | undefined): Row[] {
    return this.#held.size === 0 ? [] : this.#rowsOf([...this.#within(from, to)])
  }

  *#within(from: Uint8Array, to: Uint8Array | undefined): Iterable<Uint8Array> {
    for (const { key } of this.#held.values()) {
      if (compareBytes(key, from) >= 0 && (to === undefined || compareBytes(key, to) < 0)) yield key
    }
  }

  #rowsOf(keys: readonly Uint8Array[]): Row[] {
    return keys.map((on) => {
      const key = userRowKey(this.#held.get(characters(on))!.row)
      return { key, value: this.#table.get(key)! }
    })
  }
}

const withTimeToLive: CommandResult = {
  kind: 'invalid',
  message:
    'a transaction over several partitions has a key whose value goes by itself: update all nodes, or keep the keys in one partition',
}
