import { compareBytes, concatBytes, utf8 } from '../../../foundation/bytes.ts'
import { limits } from '../../../ports/key-value/limits.ts'
import { fingerprintOf } from '../../../runtime/node/fingerprint.ts'

/** Where `transact` keeps its result under an idempotency key, as a client sees it. */
const RESULTS = utf8('+once\0')

/** The idempotency keys of one user, as the cluster stores them. The same text from another user is another key. */
export class UserKeyScope {
  readonly #name: string
  readonly #results: Uint8Array

  constructor(name: string) {
    this.#name = name
    this.#results = utf8(`+once-of\0${name}\0`)
  }

  /** A hash, so that it fits the limit. A key that is too long stays as it is, and the leader refuses it. */
  idempotencyKey(given: string): string {
    if (given === '' || given.length > limits.idempotencyKeyCharactersMax) return given
    return fingerprintOf(`${this.#name}\0${given}`)
  }

  /** Moves the key of a transaction's result to the rows of this user, and leaves any other key alone. */
  scoped<Keyed extends { readonly key: Uint8Array }>(keyed: Keyed): Keyed {
    if (!beginsWith(keyed.key, RESULTS)) return keyed
    return { ...keyed, key: concatBytes([this.#results, keyed.key.subarray(RESULTS.length)]) }
  }

  isResult(key: Uint8Array): boolean {
    return beginsWith(key, this.#results)
  }
}

const beginsWith = (key: Uint8Array, prefix: Uint8Array): boolean =>
  key[0] === prefix[0] && compareBytes(key.subarray(0, prefix.length), prefix) === 0
