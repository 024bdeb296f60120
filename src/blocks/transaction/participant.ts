import { internal } from '../../foundation/internal.ts'
import { described } from '../../foundation/text/described.ts'
import type { Comparison, KeyValueStore, Operation, Stored } from '../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import type { StagedCommit } from '../../ports/key-value/sql-transaction.ts'

/**
 * The interface through which a queue, a topic or a saga adds writes to a transaction. Each of these objects exposes it
 * as its `[internal]` member, so transactions need not know their concrete classes.
 */
export interface Participant<Data = unknown, Options = unknown> {
  /** The method of `Dure` that creates the block, such as `queue`. */
  readonly kind: string
  readonly name: string
  readonly store: KeyValueStore
  /**
   * Buffers one write, such as a job to add, in the transaction's current attempt. It must copy or serialize `data`
   * before it returns, because the caller may reuse it.
   */
  stage(attempt: Staging, data: Data, options: Options): void
}

/** One attempt of a transaction, as seen by the queues, topics and sagas that write in it. */
export interface Staging {
  /** Returns the attempt's only instance of this class, and creates it on first use. */
  writeSet<Writes extends WriteSet>(type: WriteSetClass<Writes>): Writes
  /** Counts the data of an event that the commit is certain to contain. */
  countEventData(sizeBytes: number): void
}

/**
 * The writes of one kind, such as published events, that a transaction has buffered. They are discarded if the attempt
 * does not commit, so buffering must have no side effects.
 */
export interface WriteSet {
  /** Adds the writes to the commit, with a comparison for each key that was read. A rejection fails the transaction. */
  addTo(commit: Changes): Promise<void>
  /**
   * Returns the writes as conditional commits that can be applied later, once the application's SQL transaction has
   * committed. They need no earlier read: each one is skipped if its comparisons fail.
   */
  toStaged(): Promise<readonly StagedCommit[]>
}

/**
 * The constructor of a `WriteSet`. `mayBeStaged` is true if the writes might be deferred until an SQL transaction
 * commits (`toStaged`). Deferred writes need no reads, so the write set must then postpone its reads until `addTo` is
 * called.
 */
export type WriteSetClass<Writes extends WriteSet = WriteSet> = new (
  read: ReadKey,
  mayBeStaged: boolean,
) => Writes

/** Reads a key within the deadline of the transaction. */
export type ReadKey = (key: Uint8Array) => Promise<Stored>

/** The commit that an attempt is building. */
export interface Changes {
  readonly operations: Operation[]
  readonly comparisons: Comparison[]
  optional?: OptionalWrites[]
}

/** Writes that are packed into one if a transaction has too many. */
export interface OptionalWrites {
  readonly operations: readonly Operation[]
  /** The writes of all items with this owner are packed together. */
  readonly owner: string
  readonly pack: (operations: readonly Operation[]) => Operation
}

/**
 * Returns the internal `Participant` interface of a queue, topic or saga that the user passed to the method `call`.
 * Throws `invalid` if the object is not of this `kind`.
 */
export function participantOf(block: unknown, kind: string, call: string): Participant {
  const participant = (block as { readonly [internal]?: Participant } | null | undefined)?.[internal]
  if (participant?.kind === kind) return participant
  return refuseArgument(
    `${call} expects a ${kind}, but got ${described(block)}`,
    `pass what \`dure.${kind}\` returns`,
  )
}
