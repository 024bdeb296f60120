import { bytesFrom, compareBytes, prefixEnd, text, utf8 } from '../../../foundation/bytes.ts'
import { DureError } from '../../../foundation/errors.ts'
import type { GroupId } from '../../../foundation/ids.ts'
import { numberedKey } from '../../../ports/key-value/numbered-key.ts'
import { isPauseKey, isRecordKey, keyOfIntent } from '../../../protocols/partitions/intent.ts'
import { type PartitionMap, partitionsIn } from '../../../protocols/partitions/partition-map.ts'
import { isSealKey } from '../../../protocols/partitions/seal.ts'
import { routingKey } from '../../../protocols/partitions/split-rule.ts'
import type { Command } from '../../wire/command/command.ts'

/**
 * Which of the users' keys a group has. What it does not have is refused when a request comes, and once more when its entry is
 * applied: the map may have changed in between.
 */
export interface OwnedKeyRange {
  /** Whether commits are worth a look before they enter the log: most clusters have nothing elsewhere. */
  readonly isDivided: boolean
  /** Left out for the first group, and for a keyspace with a primary. */
  readonly isPartition?: true
  /** A partition that was split: nothing lies here any more. */
  isSealed: boolean
  /** Why a key does not lie here; undefined when it does. */
  refusal(key: Uint8Array): string | undefined
  /** Why some key of a range could lie elsewhere; undefined when none can. */
  rangeRefusal(from: Uint8Array, to: Uint8Array | undefined): string | undefined
  /** The same for a range that is only read: a reader who knows the map asks each partition for its part. */
  readRefusal(from: Uint8Array, to: Uint8Array | undefined): string | undefined
}

/** That of one partition. It never changes. */
export class PartitionKeyRange implements OwnedKeyRange {
  readonly isDivided = true
  readonly isPartition = true
  isSealed = false
  readonly #id: GroupId
  readonly #map: PartitionMap
  readonly #prefix: Uint8Array
  readonly #end: Uint8Array
  /** Its routing keys; the last partition has no end. */
  readonly #from: string
  readonly #to: string | undefined

  /** `map` is any that names the partition and those beside it as they were when it began. */
  constructor(id: GroupId, keyspace: string, map: PartitionMap) {
    this.#id = id
    this.#map = map
    const at = map.partitions.findIndex((partition) => partition.id === id)
    this.#from = map.partitions[at]!.from
    this.#to = map.partitions[at + 1]?.from
    this.#prefix = utf8(`${keyspace}\0`)
    this.#end = prefixEnd(this.#prefix)!
  }

  refusal(key: Uint8Array): string | undefined {
    if (this.isSealed) return this.#sealedMessage()
    // A transaction is decided in whatever partition its client has chosen.
    if (isRecordKey(key) || isPauseKey(key) || isSealKey(key)) return undefined
    const own = keyOfIntent(key) ?? key
    const place = this.#isInKeyspace(own) ? routingKey(this.#map.rule, own, this.#prefix.length) : undefined
    const isOwn = place !== undefined && place >= this.#from && (this.#to === undefined || place < this.#to)
    return isOwn ? undefined : this.#elsewhereMessage(key)
  }

  rangeRefusal(from: Uint8Array, to: Uint8Array | undefined): string | undefined {
    const last = to && this.#within(to)
    const isOwn =
      this.readRefusal(from, to) === undefined &&
      partitionsIn(this.#map, this.#within(from)!, last).every(({ id }) => id === this.#id)
    return isOwn ? undefined : this.#elsewhereMessage(from)
  }

  readRefusal(from: Uint8Array, to: Uint8Array | undefined): string | undefined {
    if (this.isSealed) return this.#sealedMessage()
    const isWithin = this.#within(from) !== undefined && to !== undefined && compareBytes(to, this.#end) <= 0
    return isWithin ? undefined : this.#elsewhereMessage(from)
  }

  /** What follows the name of the keyspace; undefined for a key of another one. */
  #within(key: Uint8Array): Uint8Array | undefined {
    return this.#isInKeyspace(key) ? bytesFrom(key, this.#prefix.length) : undefined
  }

  #isInKeyspace(key: Uint8Array): boolean {
    const prefix = this.#prefix
    for (let i = 0; i < prefix.length; i++) if (key[i] !== prefix[i]) return false
    return true
  }

  #sealedMessage(): string {
    return `partition ${this.#id} was split: ask for the map of its keyspace again`
  }

  #elsewhereMessage(key: Uint8Array): string {
    return `partition ${this.#id} does not have ${JSON.stringify(text(key))}: ask for the map of its keyspace again`
  }
}

/** Throws `unsupported` when there is a reason. */
export function refuseElsewhere(reason: string | undefined): void {
  if (reason !== undefined) throw new DureError('unsupported', reason)
}

/** Why a command must not be applied to a group; undefined when all its keys lie there. */
export function refusalOf(ownedRange: OwnedKeyRange, command: Command): string | undefined {
  if (command.kind !== 'commit') return undefined
  const { comparisons, ranges = [], operations } = command
  for (const { key } of operations) {
    const reason = ownedRange.refusal(key)
    if (reason !== undefined) return reason
  }
  for (const { key } of comparisons) {
    const reason = ownedRange.refusal(key)
    if (reason !== undefined) return reason
  }
  for (const { from, to } of ranges) {
    const reason = ownedRange.rangeRefusal(from, to)
    if (reason !== undefined) return reason
  }
  return undefined
}

/** Why a command must not enter the log of a group that has the keys it names: what it appends would lie under keys that are looked for elsewhere. */
export function appendRefusal(ownedRange: OwnedKeyRange, command: Command): string | undefined {
  if (command.kind !== 'commit') return undefined
  for (const { kind, key } of command.operations) {
    if (kind !== 'append') continue
    const last = prefixEnd(numberedKey(key, Number.MAX_SAFE_INTEGER))
    if (ownedRange.rangeRefusal(numberedKey(key, 0), last) === undefined) continue
    return `an append to ${JSON.stringify(text(key))} was asked, whose numbers lie in several partitions: give the keyspace a --by that keeps them together, or append in one that is not split`
  }
  return undefined
}
