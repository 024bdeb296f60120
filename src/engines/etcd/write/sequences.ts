import { text, utf8 } from '../../../foundation/bytes.ts'
import type { Append, Transaction } from '../../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import type { Call } from '../../core/call.ts'
import type { Keys } from '../keys.ts'
import type { Compare, RequestOperation, ResponseOperation } from '../wire/key-value-messages.ts'

/** The number of sequences whose last number is cached. A cache miss costs one more request. */
const CACHED_MAX = 1_000

/** The last number of a sequence, and the etcd revision that wrote it. Both are 0 before the first append. */
interface LastNumber {
  readonly last: number
  readonly revision: number
}

/**
 * The sequence numbers optimistically assigned to a transaction's appends. They become invalid if another commit
 * appends to one of the same sequences first.
 */
export interface Numbering {
  /** One element per operation: the last sequence number that an append takes, or 0 for any other operation. */
  readonly numbers: readonly number[]
  readonly sequences: readonly Sequence[]
}

interface Sequence {
  readonly name: string
  /** The etcd key that holds the sequence's last number. */
  readonly key: Uint8Array
  readonly seen: LastNumber
  readonly last: number
}

/**
 * Assigns sequence numbers to appends. Each sequence has an etcd key that holds its last number. A commit guesses its
 * numbers from the cached last number, and applies only if that key is unchanged. If another commit appended first,
 * etcd's response has the current last number, and the commit is resent with new numbers.
 */
export class Sequences {
  readonly #keys: Keys
  readonly #lastNumbers = new Map<string, LastNumber>()
  /** For each sequence, a promise that settles when all queued commits have finished. */
  readonly #queues = new Map<string, Promise<unknown>>()

  constructor(keys: Keys) {
    this.#keys = keys
  }

  /**
   * Runs this store's commits that append to the same sequence one at a time. Concurrent commits would guess the same
   * sequence numbers, so all but one would have to be resent.
   */
  async serialized<Result>(
    call: Call,
    appends: readonly Append[],
    run: () => Promise<Result>,
  ): Promise<Result> {
    const names = new Set(appends.map(({ key }) => nameOf(key)))
    const before = Promise.all([...names].map((name) => this.#queues.get(name)))
    let end = (): void => {}
    const ended = new Promise<void>((resolve) => (end = resolve))
    const line = before.then(() => ended)
    for (const name of names) this.#queues.set(name, line)
    try {
      if ((await call.waitForShared(before)) === undefined) {
        call.problem = 'it waited for other appends to the same key'
        throw call.timeoutError()
      }
      return await run()
    } finally {
      end()
      for (const name of names) if (this.#queues.get(name) === line) this.#queues.delete(name)
    }
  }

  numberingOf({ operations }: Transaction): Numbering {
    const sequences = new Map<string, Sequence>()
    const numbers = operations.map((operation) => {
      if (operation.kind !== 'append') return 0
      const name = nameOf(operation.key)
      const seen = this.#lastNumbers.get(name) ?? { last: 0, revision: 0 }
      const last = (sequences.get(name)?.last ?? seen.last) + (operation.count ?? 1)
      if (last > Number.MAX_SAFE_INTEGER) {
        refuseArgument('a sequence has no numbers left', 'append to another key')
      }
      sequences.set(name, { name, key: this.#keys.sequence(operation.key), seen, last })
      return last
    })
    return { numbers, sequences: [...sequences.values()] }
  }

  /** Updates the cached last number of each sequence after a commit that appended to it succeeded at `revision`. */
  recordCommit({ sequences }: Numbering, revision: number): void {
    for (const { name, last } of sequences) this.#remember(name, { last, revision })
  }

  /**
   * Updates the cache from a failed commit's reads, and returns whether another commit appended since its
   * numbers were guessed.
   */
  hasConflict({ sequences }: Numbering, found: readonly ResponseOperation[]): boolean {
    let isOutrun = false
    for (const [i, { name, seen }] of sequences.entries()) {
      const response = found[i]
      const pair = response?.kind === 'range' ? response.pairs[0] : undefined
      const now = pair
        ? { last: Number(text(pair.value)), revision: pair.modRevision }
        : { last: 0, revision: 0 }
      if (now.revision !== seen.revision) isOutrun = true
      this.#remember(name, now)
    }
    return isOutrun
  }

  #remember(name: string, seen: LastNumber): void {
    this.#lastNumbers.delete(name)
    this.#lastNumbers.set(name, seen)
    if (this.#lastNumbers.size > CACHED_MAX) this.#lastNumbers.delete(this.#lastNumbers.keys().next().value!)
  }
}

/** Converts a key to a string with one character per byte. */
const nameOf = (key: Uint8Array): string =>
  Buffer.from(key.buffer, key.byteOffset, key.length).toString('latin1')

export const comparesOf = ({ sequences }: Numbering): Compare[] =>
  sequences.map(({ key, seen }) => ({ target: 'mod-revision', key, equals: seen.revision }))

export const readsOf = ({ sequences }: Numbering): RequestOperation[] =>
  sequences.map(({ key }) => ({ kind: 'range', key }))

export const putsOf = ({ sequences }: Numbering): RequestOperation[] =>
  sequences.map(({ key, last }) => ({ kind: 'put', key, value: utf8(String(last)), lease: 0 }))
