import { concatBytes, prefixEnd, utf8 } from '../../foundation/bytes.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { toTheEnd } from './wire/key-value-messages.ts'

/** A range in etcd's form, where `end` is always present. */
export interface EtcdRange {
  readonly from: Uint8Array
  readonly end: Uint8Array
}

/**
 * The key layout in etcd. A user key is stored unchanged after the prefix, so that etcd's own tools can read it. The
 * engine's internal keys are also under the prefix, so that a role with access to the prefix can use them:
 *
 * - `\0dure/format`: the format of the store's rows;
 * - `\0dure/history`: identifies the history of the data, written once;
 * - `\0dure/slot/<session>/<n>`: the number of the last write that used this deduplication slot;
 * - `\0dure/once/<idempotency key>`: the outcome of that request;
 * - `\0dure/lease/<id>`: its create revision is the lease's fencing token;
 * - `\0dure/sequence/<key>`: the last number appended to the key.
 */
export class Keys {
  readonly #prefix: Uint8Array
  readonly #end: Uint8Array
  readonly #reserved: Uint8Array
  readonly #reservedEnd: Uint8Array
  readonly format: Uint8Array
  readonly history: Uint8Array

  constructor(keyPrefix: string) {
    this.#prefix = utf8(keyPrefix)
    this.#end = prefixEnd(this.#prefix) ?? toTheEnd
    this.#reserved = utf8(`${keyPrefix}\0dure/`)
    this.#reservedEnd = prefixEnd(this.#reserved)!
    this.format = this.#own('format')
    this.history = this.#own('history')
  }

  slot(session: string, number: number): Uint8Array {
    return this.#own(`slot/${session}/${number}`)
  }

  idempotencyRecord(idempotencyKey: string): Uint8Array {
    return this.#own(`once/${idempotencyKey}`)
  }

  lease(id: string): Uint8Array {
    return this.#own(`lease/${id}`)
  }

  sequence(key: Uint8Array): Uint8Array {
    return concatBytes([this.#own('sequence/'), key])
  }

  /** Converts a user key to its etcd key. */
  toEtcdKey(key: Uint8Array): Uint8Array {
    if (key[0] === 0 && this.isReserved(this.#prefixed(key))) {
      refuseArgument(
        'the key begins with "\\0dure/"',
        'the etcd engine reserves that prefix: use another name',
      )
    }
    return this.#prefixed(key)
  }

  /** Returns a copy of the key without the prefix. */
  toUserKey(key: Uint8Array): Uint8Array {
    return new Uint8Array(key.subarray(this.#prefix.length))
  }

  isReserved(outer: Uint8Array): boolean {
    const reserved = this.#reserved
    if (outer.length < reserved.length) return false
    for (let i = reserved.length - 1; i >= 0; i--) if (outer[i] !== reserved[i]) return false
    return true
  }

  /**
   * Converts a user's key range to an etcd range, which may include the engine's internal keys. Undefined if it is
   * empty.
   */
  toEtcdRange(from: Uint8Array, to: Uint8Array | undefined): EtcdRange | undefined {
    if (to === undefined) return { from: this.#lower(from), end: this.#end }
    const range = { from: this.#lower(from), end: this.#prefixed(to) }
    // An upper bound of a single zero byte must not be sent to etcd, which would read it as "no upper bound". No key
    // sorts before that byte, so treat the range as empty.
    return isToTheEnd(range.end) || isEmpty(range) ? undefined : range
  }

  /**
   * Splits a range into the parts before and after the engine's internal keys (`\0dure/…`), which users must not see.
   */
  withoutReserved(range: EtcdRange): EtcdRange[] {
    const before = { from: range.from, end: smaller(range.end, this.#reserved) }
    const after = { from: larger(range.from, this.#reservedEnd), end: range.end }
    return [before, after].filter((part) => !isEmpty(part))
  }

  #own(name: string): Uint8Array {
    return concatBytes([this.#reserved, utf8(name)])
  }

  #prefixed(key: Uint8Array): Uint8Array {
    return this.#prefix.length === 0 ? key : concatBytes([this.#prefix, key])
  }

  /**
   * Converts the lower bound of a user's range to an etcd key. The result is never empty, because etcd rejects an empty
   * bound.
   */
  #lower(from: Uint8Array): Uint8Array {
    const start = this.#prefixed(from)
    return start.length === 0 ? Uint8Array.of(0) : start
  }
}

const isToTheEnd = (end: Uint8Array): boolean => end.length === 1 && end[0] === 0

const isEmpty = ({ from, end }: EtcdRange): boolean => !isToTheEnd(end) && Buffer.compare(from, end) >= 0

const smaller = (end: Uint8Array, other: Uint8Array): Uint8Array =>
  isToTheEnd(end) || Buffer.compare(end, other) > 0 ? other : end

const larger = (left: Uint8Array, right: Uint8Array): Uint8Array =>
  Buffer.compare(left, right) > 0 ? left : right
