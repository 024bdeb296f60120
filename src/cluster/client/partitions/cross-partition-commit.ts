import { DureError } from '../../../foundation/errors.ts'
import type { GroupId } from '../../../foundation/ids.ts'
import type {
  CallOptions,
  CommitResult,
  Comparison,
  ReadOptions,
  Stored,
  Transaction,
} from '../../../ports/key-value/key-value-store.ts'
import { absent, type Version, versionFromNumber } from '../../../ports/key-value/version.ts'
import {
  encodeRecord,
  pauseKey,
  recordKey,
  type TransactionRecord,
  type TransactionRef,
} from '../../../protocols/partitions/intent.ts'
import { characters } from '../../../protocols/partitions/split-rule.ts'
import type { Runtime } from '../../../runtime/runtime.ts'
import { plainLevel } from '../consistency-requirements.ts'
import type { GroupStore } from '../group-store.ts'
import type { IntentResolver } from './intent-resolver.ts'
import { lockedKeyIn } from './locked-key.ts'
import { transactionIdOf } from './resolve-request.ts'
import { rangeKeptChangingError } from './snapshot-scan.ts'
import { allFound, intentsOf, type KeyLocator, keysOf, type Part, partsOf } from './transaction-parts.ts'

const TIMEOUT_MS = 5_000
/**
 * Timeout for cleaning up a transaction's locks and record once its outcome is known. If this client does not finish
 * the cleanup, other clients or nodes do.
 */
const FINISH_MS_MAX = 5_000
const PAUSE_MS_MAX = 50
/**
 * The placeholder version that a cross-partition commit returns. Such a commit has no single real version, because each
 * Raft group assigns its own. The placeholder never matches the version of a key.
 */
const NO_VERSION = versionFromNumber(Number.MAX_SAFE_INTEGER)

/**
 * Identifies a transaction that this client runs. The transaction's id is a hash of `secret`, which proves ownership to
 * the nodes.
 */
interface OwnTransaction extends TransactionRef {
  readonly secret: string
}

type Attempt =
  | { readonly kind: 'done'; readonly result: CommitResult }
  /** The attempt lost a conflict with an older transaction. */
  | { readonly kind: 'lost' }

type Held =
  | { readonly kind: 'held'; readonly existed: ReadonlyMap<string, boolean> }
  | { readonly kind: 'stale'; readonly found: readonly Version[] }
  | { readonly kind: 'lost' }

/**
 * Commits a transaction across several Raft groups with an optimistic two-phase commit. One group, called the home,
 * stores the commit decision as an ordinary commit; the keys in the other groups are locked with write intents first.
 * See DESIGN.md.
 */
export class CrossPartitionCommit {
  readonly #runtime: Runtime
  readonly #storeOf: (group: GroupId) => GroupStore
  readonly #resolver: IntentResolver

  constructor(runtime: Runtime, storeOf: (group: GroupId) => GroupStore, resolver: IntentResolver) {
    this.#runtime = runtime
    this.#storeOf = storeOf
    this.#resolver = resolver
  }

  async run(
    transaction: Transaction,
    locator: KeyLocator,
    { signal, timeoutMs = TIMEOUT_MS }: CallOptions = {},
  ): Promise<CommitResult> {
    const { clock, random } = this.#runtime
    const [home, ...others] = partsOf(transaction, locator)
    const deadlineMs = clock.monotonicMs() + timeoutMs
    const startedMs = Math.floor(clock.wallMs())
    const call = (): CallOptions => ({ signal, timeoutMs: Math.max(1, deadlineMs - clock.monotonicMs()) })
    for (;;) {
      const secret = `${random.id().toString(36)}-${random.id().toString(36)}`
      const place = { id: transactionIdOf(secret), secret, home: home!.group, startedMs }
      const attempt = await this.#attempt(place, home!, others, transaction, call)
      if (attempt.kind === 'done') return attempt.result
      if (clock.monotonicMs() >= deadlineMs) throw tooSlow(timeoutMs)
      await this.#resolver.sleep(PAUSE_MS_MAX * random.next())
    }
  }

  /** Reads keys in several groups from one snapshot, unless the options allow stale reads. */
  async read(
    keys: readonly Uint8Array[],
    { ofKey }: KeyLocator,
    options: ReadOptions = {},
  ): Promise<Stored[]> {
    const { clock } = this.#runtime
    const deadlineMs = clock.monotonicMs() + (options.timeoutMs ?? TIMEOUT_MS)
    const locatorOf = new Map<GroupId, number[]>()
    for (const [at, key] of keys.entries()) {
      const group = ofKey(key)
      locatorOf.getOrInsert(group, []).push(at)
    }
    const readAll = async (): Promise<Stored[]> => {
      const all: Stored[] = []
      const reads = [...locatorOf].map(async ([group, locator]) => {
        const own = locator.map((at) => keys[at]!)
        const found = await this.#storeOf(group).getMany(own, options)
        for (const [i, at] of locator.entries()) all[at] = found[i]!
      })
      await Promise.all(reads)
      return all
    }
    let before = await readAll()
    while (plainLevel(options) !== 'eventual') {
      const now = await readAll()
      if (now.every(({ version }, i) => version === before[i]!.version)) {
        // If every key exists and has the same version in both reads, none changed in between, so the result is a
        // snapshot. A key that is absent in both reads may have existed in between, so that case needs a validating
        // commit.
        if (now.every(({ exists }) => exists)) return now
        const comparisons = now.map(({ version }, i) => ({ key: keys[i]!, version }))
        const { committed } = await this.run(
          { comparisons, operations: [] },
          { ofKey, ofRange: () => [] },
          options,
        )
        if (committed) return now
      }
      before = now
      if (clock.monotonicMs() >= deadlineMs) throw rangeKeptChangingError(options.timeoutMs ?? TIMEOUT_MS)
    }
    return before
  }

  async #attempt(
    place: OwnTransaction,
    home: Part,
    others: readonly Part[],
    transaction: Transaction,
    call: () => CallOptions,
  ): Promise<Attempt> {
    const settled = await Promise.allSettled(others.map((part) => this.#hold(place, part, call)))
    const held = settled.map((outcome) => (outcome.status === 'fulfilled' ? outcome.value : undefined))
    if (!held.every((outcome) => outcome?.kind === 'held')) {
      const failed = settled.find((outcome) => outcome.status === 'rejected')
      if (failed !== undefined) {
        // The call's deadline may have passed, so abort with a fresh timeout to free the keys.
        void this.#abort(place, others, { timeoutMs: FINISH_MS_MAX })
        throw asFailed(failed.reason)
      }
      await this.#abort(place, others, call())
      return notHeld(others, held as readonly Held[], transaction)
    }
    const existed = new Map(
      held.flatMap((outcome) => [...(outcome as Extract<Held, { kind: 'held' }>).existed]),
    )
    return this.#decide(place, home, others, transaction, existed, call)
  }

  /**
   * The prepare phase in one Raft group: locks the transaction's keys there with write intents, provided that they have
   * not changed since they were read.
   */
  async #hold(place: OwnTransaction, part: Part, call: () => CallOptions): Promise<Held> {
    const store = this.#storeOf(part.group)
    const given = part.comparisons.map(({ item }) => item)
    const compared = new Set(given.map(({ key }) => characters(key)))
    const blind = part.operations.filter(({ item }) => !compared.has(characters(item.key)))
    for (;;) {
      const now =
        blind.length === 0
          ? []
          : await store.getMany(
              blind.map(({ item }) => item.key),
              call(),
            )
      const comparisons = [
        ...given,
        ...blind.map(({ item }, i) => ({ key: item.key, version: now[i]!.version })),
      ]
      const operations = intentsOf(place, part)
      try {
        const result = await store.commitOnce(
          { comparisons: [...comparisons, proofOf(place)], operations },
          call(),
        )
        if (result.committed) {
          return {
            kind: 'held',
            existed: new Map(comparisons.map(({ key, version }) => [characters(key), version !== absent])),
          }
        }
        const found = result.found.slice(0, given.length)
        if (found.some((version, i) => version !== given[i]!.version)) return { kind: 'stale', found }
      } catch (error) {
        const key = lockedKeyIn(error)
        if (key === undefined) throw error
        if (!(await this.#free(place, part, characters(key), call()))) return { kind: 'lost' }
      }
    }
  }

  /**
   * Tries to free a key that another transaction has locked. This transaction takes priority over the lock holder only
   * if it is older and writes the key. Returns false if this transaction must release its own locks and retry.
   */
  #free(
    { id, home, startedMs }: OwnTransaction,
    { group, operations }: Part,
    key: string,
    options: CallOptions,
  ): Promise<boolean> {
    const writes = operations.some(({ item }) => characters(item.key) === key)
    const asked = { kind: 'free', group, key, ...(writes && { writer: { id, home, startedMs } }) } as const
    return this.#storeOf(group).resolveTransaction(asked, options)
  }

  async #decide(
    place: OwnTransaction,
    home: Part,
    others: readonly Part[],
    transaction: Transaction,
    existed: ReadonlyMap<string, boolean>,
    call: () => CallOptions,
  ): Promise<Attempt> {
    const key = recordKey(place)
    const record: TransactionRecord = {
      state: 'committed',
      parts: others.map(({ group, ...part }) => ({ group, keys: keysOf(part) })),
    }
    const decision: Transaction = {
      comparisons: [
        ...home.comparisons.map(({ item }) => item),
        proofOf(place),
        { key, version: absent },
        { key: pauseKey, version: absent },
      ],
      ...(home.ranges.length > 0 && { ranges: home.ranges }),
      operations: [
        ...home.operations.map(({ item }) => item),
        { kind: 'put', key, value: encodeRecord(record) },
      ],
    }
    let result: CommitResult | undefined
    try {
      result = await this.#storeOf(home.group).commitOnce(decision, call())
    } catch (error) {
      const held = lockedKeyIn(error)
      const isUnknown = error instanceof DureError && error.outcome === 'unknown'
      // The request to record the commit decision returned an error, but may still have been applied. Request an abort
      // to settle the outcome: either the response says that the transaction has committed, or the abort ensures that
      // it never will.
      const isCommitted = await this.#ask('abort', place, { timeoutMs: FINISH_MS_MAX })
      if (isCommitted !== true) {
        // Release the locks only if the transaction certainly did not commit. If the outcome is still unknown, leave
        // the locks (write intents) in place for a later reader to resolve.
        if (isCommitted === false || !isUnknown) this.#release(place, others)
        if (held !== undefined) {
          await this.#resolver.free(home.group, held, call())
          return { kind: 'lost' }
        }
        throw isCommitted === undefined ? error : isUnknown ? asFailed(error) : error
      }
    }
    if (result?.committed === false) {
      await this.#abort(place, others, call())
      if (result.found.at(-1) !== absent) return { kind: 'lost' }
      const found = result.found.slice(0, -3)
      const isStale = found.some((version, i) => version !== home.comparisons[i]!.item.version)
      // The commit was refused although no compared key has changed. So either an older transaction aborted this one,
      // or a compared range changed. Without ranges it must be the former, so retry.
      if (!isStale && home.ranges.length === 0) return { kind: 'lost' }
      return { kind: 'done', result: { committed: false, found: allFound(transaction, home, found) } }
    }
    void this.#ask('finish', place, { timeoutMs: FINISH_MS_MAX })
    const atHome = new Map(home.operations.map(({ at }, i) => [at, result?.existed[i] === true]))
    return {
      kind: 'done',
      result: {
        committed: true,
        version: NO_VERSION,
        existed: transaction.operations.map(
          ({ key }, at) => atHome.get(at) ?? existed.get(characters(key)) === true,
        ),
      },
    }
  }

  /** Aborts the transaction. Afterwards it cannot commit, even if one of its requests is still in flight. */
  async #abort(place: OwnTransaction, others: readonly Part[], options: CallOptions): Promise<void> {
    await this.#ask('abort', place, options)
    this.#release(place, others)
  }

  /**
   * Asks a node to abort the transaction, or to apply its committed writes (`finish`). Returns undefined if no node
   * completed the request in time.
   */
  #ask(
    kind: 'abort' | 'finish',
    { home, secret }: OwnTransaction,
    options: CallOptions,
  ): Promise<boolean | undefined> {
    return this.#storeOf(home)
      .resolveTransaction({ kind, home, secret }, options)
      .catch(() => undefined)
  }

  #release({ home, secret }: OwnTransaction, others: readonly Part[]): void {
    for (const { group, ...part } of others) {
      const asked = { kind: 'drop', home, secret, parts: [{ group, keys: keysOf(part) }] } as const
      void this.#storeOf(group)
        .resolveTransaction(asked, { timeoutMs: FINISH_MS_MAX })
        .catch(() => {})
    }
  }
}

/**
 * Builds a comparison that always holds, and only serves to carry the transaction's secret. The secret proves to the
 * node's authorizer that the commit comes from the transaction's own client; other users never see it.
 */
const proofOf = ({ secret }: OwnTransaction): Comparison => ({
  key: recordKey({ id: secret }),
  version: absent,
})

/**
 * The result of an attempt that could not lock all its keys: either a compared key has changed, or the attempt lost a
 * conflict with another transaction and is retried.
 */
function notHeld(others: readonly Part[], held: readonly Held[], transaction: Transaction): Attempt {
  const at = held.findIndex(({ kind }) => kind === 'stale')
  const stale = held[at]
  if (stale?.kind !== 'stale') return { kind: 'lost' }
  return {
    kind: 'done',
    result: { committed: false, found: allFound(transaction, others[at]!, stale.found) },
  }
}

/**
 * Changes an error's outcome from `unknown` to `failed`, for a transaction that was aborted before its commit decision
 * and so certainly did not commit.
 */
function asFailed(error: unknown): unknown {
  if (!(error instanceof DureError) || error.outcome === 'failed') return error
  const { code, message, retryable } = error
  return new DureError(code, message, { retryable, cause: error })
}

const tooSlow = (timeoutMs: number): DureError =>
  new DureError(
    'timeout',
    `older transactions held the keys for ${Math.round(timeoutMs)} ms: nothing was changed; try again`,
    {
      retryable: true,
    },
  )
