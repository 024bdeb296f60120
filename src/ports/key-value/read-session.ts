import { checksum } from '../../foundation/checksum.ts'
import { described } from '../../foundation/text/described.ts'
import { refuseArgument } from './limits.ts'

/** Number of most recently written keys whose versions are tracked individually. */
const RECENT_MAX = 8
const FILTER_BYTES = 32

/**
 * The version that a session records for a change of a CRDT that nodes of several zones have stored. A CRDT's version
 * does not show which changes it contains, so nothing is lost by that. As the lowest version, it remains the key's
 * upper bound only while all of the session's changes to the key are of this kind.
 */
export const IN_SEVERAL_ZONES = 1

// The format version of a session token. The token holds: a checksum, this number, flags, the highest version among
// older writes, a Bloom filter of their keys, and then the hash and version of each recently written key.
const FORMAT = 1
const [FORMAT_AT, FLAGS_AT, FOLDED_AT, FILTER_AT] = [4, 5, 6, 14]
const RECENT_AT = FILTER_AT + FILTER_BYTES
const WRITE_BYTES = 12
const TOKEN_CHARACTERS_MAX = 190

/**
 * Tracks one user's writes so that later reads see them (read-your-writes), on any node and in any process.
 *
 * ```ts
 * const session = dure.session()
 * await profiles.put('alice', { city: 'Busan' }, { session })
 * await profiles.get('alice', { session: dure.session(session.token) }) // also in another service
 * ```
 */
export interface ReadSession {
  /**
   * The serialized session, for a header, cookie or message: at most 190 base64url characters. It grants no
   * permissions.
   */
  readonly token: string
}

/**
 * The implementation of `ReadSession`. To bound the token size, older writes are folded into a Bloom filter of their
 * keys and one maximum version. A false positive can make a read query more nodes than necessary, but never fewer.
 */
export class OwnWrites implements ReadSession {
  /** Maps key hashes to versions, least recently written first. */
  readonly #recent = new Map<number, number>()
  readonly #filter = new Uint8Array(FILTER_BYTES)
  #folded = 0
  #needsLeader = false

  constructor(tokens: readonly (string | null | undefined)[] = []) {
    for (const token of tokens) if (token !== undefined && token !== null && token !== '') this.#merge(token)
  }

  get token(): string {
    const bytes = Buffer.alloc(RECENT_AT + this.#recent.size * WRITE_BYTES)
    bytes[FORMAT_AT] = FORMAT
    bytes[FLAGS_AT] = Number(this.#needsLeader)
    bytes.writeDoubleBE(this.#folded, FOLDED_AT)
    bytes.set(this.#filter, FILTER_AT)
    let at = RECENT_AT
    for (const [hash, version] of this.#recent)
      at = bytes.writeDoubleBE(version, bytes.writeUInt32BE(hash, at))
    bytes.writeUInt32BE(checksum(bytes.subarray(FORMAT_AT)))
    return bytes.toString('base64url')
  }

  /**
   * Whether the session's reads must go to the leader. True once the session has run a transaction, because the session
   * does not know which versions a transaction wrote.
   */
  get needsLeader(): boolean {
    return this.#needsLeader
  }

  transacted(): void {
    this.#needsLeader = true
  }

  wrote(key: Uint8Array, version: number): void {
    this.#remember(checksum(key), version)
  }

  /** Returns an upper bound on the versions that this session wrote to the key. 0 means that it never wrote the key. */
  versionOf(key: Uint8Array): number {
    const hash = checksum(key)
    const isFolded = bitsOf(hash).every((bit) => this.#filter[bit >> 3]! & (1 << (bit & 7)))
    return Math.max(this.#recent.get(hash) ?? 0, isFolded ? this.#folded : 0)
  }

  #remember(hash: number, version: number): void {
    const newest = Math.max(version, this.#recent.get(hash) ?? 0)
    this.#recent.delete(hash)
    this.#recent.set(hash, newest)
    if (this.#recent.size <= RECENT_MAX) return
    const [oldest, itsVersion] = this.#recent.entries().next().value!
    this.#recent.delete(oldest)
    this.#folded = Math.max(this.#folded, itsVersion)
    for (const bit of bitsOf(oldest)) this.#filter[bit >> 3]! |= 1 << (bit & 7)
  }

  #merge(token: string): void {
    if (typeof token !== 'string' || token.length > TOKEN_CHARACTERS_MAX) refuseToken(token)
    const bytes = Buffer.from(token, 'base64url')
    const isWhole = bytes.length >= RECENT_AT && (bytes.length - RECENT_AT) % WRITE_BYTES === 0
    if (!isWhole || bytes[FORMAT_AT] !== FORMAT) refuseToken(token)
    if (bytes.readUInt32BE() !== checksum(bytes.subarray(FORMAT_AT))) refuseToken(token)
    const versionAt = (at: number): number => {
      const version = bytes.readDoubleBE(at)
      return Number.isSafeInteger(version) && version >= 0 ? version : refuseToken(token)
    }
    this.#needsLeader ||= bytes[FLAGS_AT] !== 0
    this.#folded = Math.max(this.#folded, versionAt(FOLDED_AT))
    for (let i = 0; i < FILTER_BYTES; i++) this.#filter[i]! |= bytes[FILTER_AT + i]!
    for (let at = RECENT_AT; at < bytes.length; at += WRITE_BYTES) {
      this.#remember(bytes.readUInt32BE(at), versionAt(at + 4))
    }
  }
}

const bitsOf = (hash: number): number[] => [hash & 0xff, (hash >>> 8) & 0xff, hash >>> 24]

function refuseToken(token: unknown): never {
  refuseArgument(`${described(token)} is not a session token`, 'pass the value of session.token unchanged')
}

/** Returns the session's implementation. Throws `invalid` if the argument is neither a session nor undefined. */
export function writesOf(session: ReadSession | undefined): OwnWrites | undefined {
  if (session === undefined || session instanceof OwnWrites) return session
  refuseArgument(
    `session is ${described(session)}`,
    'pass dure.session(), or dure.session(token) to restore a session from its token',
  )
}
