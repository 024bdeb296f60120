import { equalBytes, prefixEnd } from '../../../foundation/bytes.ts'
import { DureError } from '../../../foundation/errors.ts'
import type { CommitResult, Transaction } from '../../../ports/key-value/key-value-store.ts'
import { markCommitTooLarge } from '../../../ports/key-value/limits.ts'
import { versionFromNumber } from '../../../ports/key-value/version.ts'
import type { Call } from '../../core/call.ts'
import type { Keys } from '../keys.ts'
import type { TtlLease, TtlLeases } from '../lease/ttl-leases.ts'
import { type RequestOptions, RequestRejected, type Rpc } from '../rpc.ts'
import {
  type Compare,
  decodeRange,
  decodeTransaction,
  encodeRange,
  encodeTransaction,
  type KeyValue,
  type RequestOperation,
  type ResponseOperation,
  type TransactionRequest,
  type TransactionResponse,
} from '../wire/key-value-messages.ts'
import {
  type FailedRequest,
  fingerprintOf,
  type IdempotencyRecord,
  readRecord,
  writeRecord,
} from './idempotency-record.ts'
import { existedOf, fitsGuard, foundOf, hasRoomToCompare, type Plan, planOf, withGuard } from './plan.ts'
import { Sequences } from './sequences.ts'
import { fenceOff, isFree, type Slot, type Slots, take } from './slots.ts'

/** How long idempotency keys are retained. */
const IDEMPOTENCY_TTL_MS = 60 * 60_000
const TRANSACTION = '/etcdserverpb.KV/Txn'

/** The record of an unused idempotency key. */
const noRecord: { readonly revision: number; readonly refusals: readonly FailedRequest[] } = {
  revision: 0,
  refusals: [],
}

const idempotencyKeyReused = (): DureError =>
  new DureError(
    'invalid',
    'this idempotency key was used for another request within the last hour: choose a new key for a new request',
  )

/**
 * The result of a write. `outrun` means that its appends lost a race: another commit took their sequence numbers first.
 * The write was not applied, and must be retried with new numbers.
 */
type Outcome = CommitResult | 'outrun'
/** The result of one attempt of a write. `session-gone` means that the write's deduplication slot has expired. */
type Attempt = Outcome | 'session-gone'

/**
 * Performs each write as an etcd transaction that is applied at most once, and whose outcome can be
 * determined after a lost response. See DESIGN.md, "At-most-once writes".
 */
export class Writes {
  readonly #rpc: Rpc
  readonly #keys: Keys
  readonly #slots: Slots
  readonly #ttlLeases: TtlLeases
  readonly #sequences: Sequences
  readonly #afterFormat: Uint8Array

  constructor(rpc: Rpc, keys: Keys, slots: Slots, ttlLeases: TtlLeases) {
    this.#rpc = rpc
    this.#keys = keys
    this.#slots = slots
    this.#ttlLeases = ttlLeases
    this.#afterFormat = prefixEnd(keys.format)!
    this.#sequences = new Sequences(keys)
  }

  /** Commits a transaction. If `existed` is true, each put also reports whether its key already existed. */
  async commit(call: Call, transaction: Transaction, existed: boolean): Promise<CommitResult> {
    const appends = transaction.operations.filter((operation) => operation.kind === 'append')
    const commit = async (): Promise<CommitResult> => {
      for (;;) {
        const outcome = await this.#commit(call, transaction, existed)
        if (outcome !== 'outrun') return outcome
      }
    }
    return appends.length === 0 ? commit() : this.#sequences.serialized(call, appends, commit)
  }

  async #commit(call: Call, transaction: Transaction, existed: boolean): Promise<Outcome> {
    for (let isRetry = false; ; isRetry = true) {
      const ttls = await this.#leasesFor(call, transaction)
      const numbering = this.#sequences.numberingOf(transaction)
      const plan = planOf(transaction, this.#keys, (ttlMs) => ttls.get(ttlMs)!.id, existed, numbering)
      try {
        const result = await this.#execute(call, plan, ttls.get(IDEMPOTENCY_TTL_MS))
        if (result !== 'outrun' && result.committed) await this.#confirm(call, transaction, ttls)
        return result
      } catch (error) {
        if (!(error instanceof RequestRejected) || error.code !== 'lease-lost' || ttls.size === 0 || isRetry)
          throw error
        // A cached TTL lease may have ended early. Retry once with new leases.
        for (const ttlMs of ttls.keys()) this.#ttlLeases.forget(ttlMs)
      }
    }
  }

  async #execute(call: Call, plan: Plan, onceLease: TtlLease | undefined): Promise<Outcome> {
    const { operations, idempotencyKey } = plan.transaction
    if (idempotencyKey !== undefined) return this.#commitIdempotently(call, plan, idempotencyKey, onceLease!)
    // A transaction without operations changes nothing, so it needs no deduplication.
    if (operations.length === 0) return this.#compare(call, plan)
    if (!fitsGuard(plan)) return this.#commitUnguarded(call, plan)
    try {
      return await this.#commitGuarded(call, plan)
    } catch (error) {
      // A full etcd accepts deletes, so that space can be freed, but not the put that deduplicates them.
      if (!isFull(error) || call.isOutcomeUnknown || operations.some(({ kind }) => kind !== 'delete'))
        throw error
      return this.#commitUnguarded(call, plan)
    }
  }

  async #compare(call: Call, plan: Plan): Promise<CommitResult> {
    const { compares, reads } = plan
    const answer = await this.#send(call, { compares, success: [], failure: reads })
    if (!answer.succeeded) return { committed: false, found: foundOf(answer.responses) }
    return { committed: true, version: versionFromNumber(answer.header.revision), existed: [] }
  }

  async #commitGuarded(call: Call, plan: Plan): Promise<Outcome> {
    for (;;) {
      const slot = await this.#slots.take(call)
      let attempt: Attempt
      try {
        attempt = await this.#commitWith(slot, call, plan)
      } finally {
        this.#slots.release(slot)
      }
      if (attempt !== 'session-gone') return attempt
      this.#slots.lost(slot.session)
      if (call.isOutcomeUnknown) throw goneWithSession()
    }
  }

  async #commitWith(slot: Slot, call: Call, plan: Plan): Promise<Attempt> {
    const readSlot: RequestOperation = { kind: 'range', key: slot.key }
    const answer = await this.#sendGuarded(
      call,
      {
        compares: [isFree(slot), ...plan.compares],
        success: withGuard(plan, take(slot)),
        failure: [readSlot, ...plan.reads],
      },
      slot.key,
      // If the slot is gone, so is the evidence.
      (pair) => pair === undefined || equalBytes(pair.value, slot.number),
    )
    if (answer.succeeded) return this.#committed(answer, plan)
    const made = outcomeFromSlot(slot, answer.responses[0])
    if (made !== 'not') return made === 'gone' ? 'session-gone' : this.#committedBefore(call, plan, made)
    const failed = this.#failed(call, plan, answer.responses.slice(1))
    if (failed === 'outrun' || !call.isOutcomeUnknown) return failed

    // This attempt's comparisons failed, but an earlier attempt may still be in flight and could pass its comparisons
    // later. Fence that attempt off before reporting the failure.
    const shut = await this.#send(call, {
      compares: [isFree(slot)],
      success: [fenceOff(slot)],
      failure: [readSlot],
    })
    const madeSince = shut.succeeded ? 'not' : outcomeFromSlot(slot, shut.responses[0])
    if (madeSince === 'not') {
      call.isOutcomeUnknown = false
      return failed
    }
    return madeSince === 'gone' ? 'session-gone' : this.#committedBefore(call, plan, madeSince)
  }

  /**
   * Sends a transaction that has no room for the deduplication comparison and put. It is therefore never retried.
   */
  async #commitUnguarded(call: Call, plan: Plan): Promise<Outcome> {
    const { compares, operations, reads } = plan
    const request = { compares, success: operations, failure: reads }
    const answer = await this.#write(call, request, { effect: true, once: true }).catch((error: unknown) => {
      if (!isFull(error)) throw error
      call.isOutcomeUnknown = true
      throw call.error(error.code, error.message, { cause: error })
    })
    if (answer.succeeded) return this.#committed(answer, plan)
    return this.#failed(call, plan, answer.responses)
  }

  /**
   * Commits a transaction that has an idempotency key. The outcome is stored under that key, so every client that sends
   * the same request before the key expires gets the same outcome.
   */
  async #commitIdempotently(
    call: Call,
    plan: Plan,
    idempotencyKey: string,
    lease: TtlLease,
  ): Promise<Outcome> {
    if (!fitsGuard(plan)) {
      const message =
        `a commit of ${plan.compares.length} comparisons and ${plan.operations.length} operations is deduplicated ` +
        'by its idempotency key; on etcd such a commit may have 127 of each: split it, or omit the key'
      throw markCommitTooLarge(call.error('unsupported', message))
    }
    const key = this.#keys.idempotencyRecord(idempotencyKey)
    const fingerprint = fingerprintOf(plan.transaction)
    const put = (record: IdempotencyRecord): RequestOperation => ({
      kind: 'put',
      key,
      value: writeRecord(record),
      lease: lease.id,
    })
    const read: RequestOperation = { kind: 'range', key }
    let { revision, refusals } = noRecord
    for (;;) {
      // Require the idempotency record to be unchanged since it was read, so that a delayed attempt fails if another
      // request with the same key has run in the meantime.
      const isUnchanged: Compare = { target: 'mod-revision', key, equals: revision }
      const answer = await this.#sendGuarded(
        call,
        {
          compares: [isUnchanged, ...plan.compares],
          success: withGuard(plan, put({ committed: fingerprint, numbers: numbersOf(plan), refusals })),
          failure: [read, ...plan.reads],
        },
        key,
        (pair) => (pair?.modRevision ?? 0) !== revision,
      )
      if (answer.succeeded) return this.#committed(answer, plan)
      let there = pairOf(answer.responses[0])
      if ((there?.modRevision ?? 0) === revision) {
        // Store the failure in the idempotency record before reporting it, so that no later attempt of the request can
        // succeed.
        const failed = this.#failed(call, plan, answer.responses.slice(1))
        if (failed === 'outrun' || failed.committed) return failed
        const { found } = failed
        const refused = put({ committed: undefined, refusals: [{ fingerprint, found }, ...refusals] })
        const written = await this.#send(call, {
          compares: [isUnchanged],
          success: [refused],
          failure: [read],
        })
        call.isOutcomeUnknown = false
        if (written.succeeded) return { committed: false, found }
        there = pairOf(written.responses[0])
      }
      if (there === undefined) {
        ;({ revision, refusals } = noRecord)
        continue
      }
      const record = readRecord(there.value)
      if (record.committed !== undefined && equalBytes(record.committed, fingerprint)) {
        return this.#committedBefore(call, plan, there.modRevision, record.numbers)
      }
      // The idempotency record has changed, but does not show this request as committed. So no earlier attempt of this
      // call was applied. A delayed attempt cannot be applied either, because it requires the record to be unchanged.
      call.isOutcomeUnknown = false
      const refusal = record.refusals.find((request) => equalBytes(request.fingerprint, fingerprint))
      if (refusal !== undefined) return { committed: false, found: refusal.found }
      if (record.committed !== undefined) throw idempotencyKeyReused()
      revision = there.modRevision
      refusals = record.refusals
    }
  }

  /**
   * Reconstructs the result of an attempt that committed at `revision` but whose response was lost. It reads etcd's
   * history to find out which keys existed before that commit.
   */
  async #committedBefore(
    call: Call,
    plan: Plan,
    revision: number,
    numbers = numbersOf(plan),
  ): Promise<CommitResult> {
    const version = versionFromNumber(revision)
    const operations = plan.operations.slice(0, plan.transaction.operations.length)
    const given = numbers && { numbers }
    if (!operations.some(wantsPrevious)) {
      call.isOutcomeUnknown = false
      return { committed: true, version, existed: operations.map(() => false), ...given }
    }
    call.isOutcomeUnknown = true
    const success: RequestOperation[] = operations.map((operation) => ({
      kind: 'range',
      key: (operation as { readonly key: Uint8Array }).key,
      keysOnly: true,
      revision: revision - 1,
    }))
    try {
      const answer = await this.#send(call, { compares: [], success, failure: [] })
      call.isOutcomeUnknown = false
      const existed = foundOf(answer.responses).map((found, i) => found > 0 && wantsPrevious(operations[i]!))
      return { committed: true, version, existed, ...given }
    } catch (error) {
      if (!(error instanceof RequestRejected) || error.code !== 'snapshot-expired') throw error
      throw new DureError(
        'session-expired',
        `the write was applied at version ${version}, but the history that shows which of its keys existed was compacted: read to find out`,
        { outcome: 'unknown', cause: error },
      )
    }
  }

  /**
   * Gets an etcd lease for each distinct TTL in the transaction, and one for its idempotency key. The map's keys are
   * TTLs.
   */
  async #leasesFor(call: Call, { operations, idempotencyKey }: Transaction): Promise<Map<number, TtlLease>> {
    const leases = new Map<number, TtlLease>()
    for (const operation of operations) {
      if (operation.kind === 'delete' || operation.ttlMs === undefined || leases.has(operation.ttlMs))
        continue
      leases.set(operation.ttlMs, await this.#ttlLeases.lease(call, operation.ttlMs))
    }
    if (idempotencyKey !== undefined && !leases.has(IDEMPOTENCY_TTL_MS)) {
      leases.set(IDEMPOTENCY_TTL_MS, await this.#ttlLeases.lease(call, IDEMPOTENCY_TTL_MS))
    }
    return leases
  }

  /**
   * Ensures that the values just put live for their full TTL. If the put was slow, their leases are renewed before the
   * write is acknowledged. Throws `timeout` if a renewal fails.
   */
  async #confirm(
    call: Call,
    { operations }: Transaction,
    ttls: ReadonlyMap<number, TtlLease>,
  ): Promise<void> {
    if (ttls.size === 0) return
    for (const operation of operations) {
      if (operation.kind === 'delete' || operation.ttlMs === undefined) continue
      call.isOutcomeUnknown = true
      if (!(await this.#ttlLeases.confirm(call, ttls.get(operation.ttlMs)!))) {
        throw call.error(
          'timeout',
          'the value was written so late that its time to live may have expired: write it again',
        )
      }
      call.isOutcomeUnknown = false
    }
  }

  #committed(answer: TransactionResponse, plan: Plan): CommitResult {
    const { revision } = answer.header
    this.#sequences.recordCommit(plan.numbering, revision)
    const existed = existedOf(answer.responses, plan.transaction.operations.length)
    const numbers = numbersOf(plan)
    return { committed: true, version: versionFromNumber(revision), existed, ...(numbers && { numbers }) }
  }

  /** The outcome of a transaction that was not applied. `found` holds the results of the plan's reads. */
  #failed(call: Call, plan: Plan, found: readonly ResponseOperation[]): Outcome {
    const { comparisons = [] } = plan.transaction
    const versions = foundOf(found.slice(0, comparisons.length))
    const isOutrun = this.#sequences.hasConflict(plan.numbering, found.slice(comparisons.length))
    if (!isOutrun || comparisons.some(({ version }, i) => version !== versions[i])) {
      return { committed: false, found: versions }
    }
    // Another commit appended to the sequence first, so this write has definitely failed. Any earlier attempt still in
    // flight expects the same outdated revision of the sequence's key, and will fail too.
    call.isOutcomeUnknown = false
    return 'outrun'
  }

  /**
   * Sends a write that records itself under the key `guard`. etcd applies the writes that exhaust its quota, and still
   * answers them with an error, so the guard is read in that case. If it shows that the write may have been applied, the
   * response is that of a resent write: a failure whose first read is the guard.
   */
  async #sendGuarded(
    call: Call,
    request: TransactionRequest,
    guard: Uint8Array,
    mayBeApplied: (pair: KeyValue | undefined) => boolean,
  ): Promise<TransactionResponse> {
    try {
      return await this.#write(call, request, { effect: true })
    } catch (error) {
      if (!isFull(error)) throw error
      call.isOutcomeUnknown = true
      const read = decodeRange(
        await this.#rpc.request(call, '/etcdserverpb.KV/Range', encodeRange({ key: guard })),
      )
      const { header, pairs } = read
      this.#rpc.connections.checkHeader(header)
      if (mayBeApplied(pairs[0])) return { header, succeeded: false, responses: [{ kind: 'range', ...read }] }
      call.isOutcomeUnknown = error.outcome === 'unknown'
      throw error
    }
  }

  /** Sends a transaction that applies only while the store has the format that this client was admitted to. */
  async #write(
    call: Call,
    request: TransactionRequest,
    options: RequestOptions,
  ): Promise<TransactionResponse> {
    const { gate } = this.#rpc.connections
    const { format: key } = this.#keys
    const readFormat: RequestOperation = { kind: 'range', key }
    const admit = (response: ResponseOperation | undefined): void => {
      const pair = pairOf(response)
      // A missing key was wiped with the store, which the next connection reports.
      const refusal = pair && gate.check(pair)
      if (refusal !== undefined) throw call.error(refusal.code, refusal.message)
    }
    if (!hasRoomToCompare(request)) {
      admit((await this.#send(call, { compares: [], success: [readFormat], failure: [] })).responses[0])
      return this.#send(call, request, options)
    }
    for (;;) {
      const atMost = gate.revision
      const isUnchanged: Compare = { target: 'newest', key, rangeEnd: this.#afterFormat, atMost }
      const { compares, success, failure } = request
      const guarded = { compares: [isUnchanged, ...compares], success, failure: [readFormat, ...failure] }
      const answer = await this.#send(call, guarded, options)
      if (answer.succeeded) return answer
      const [format, ...responses] = answer.responses
      if ((pairOf(format)?.modRevision ?? 0) <= atMost) return { ...answer, responses }
      admit(format)
    }
  }

  async #send(
    call: Call,
    request: TransactionRequest,
    options?: RequestOptions,
  ): Promise<TransactionResponse> {
    const body = await this.#rpc.request(call, TRANSACTION, encodeTransaction(request), options)
    const answer = decodeTransaction(body)
    this.#rpc.connections.checkHeader(answer.header)
    return answer
  }
}

/** Returns the sequence number of each of the plan's operations, or undefined if the transaction has no appends. */
const numbersOf = ({ numbering }: Plan): readonly number[] | undefined =>
  numbering.sequences.length > 0 ? numbering.numbers : undefined

/**
 * Determines from a read of a deduplication slot whether the write that uses it was applied. Returns the write's
 * revision, `not` if it was not applied, or `gone` if the slot has expired.
 */
function outcomeFromSlot(slot: Slot, response: ResponseOperation | undefined): number | 'not' | 'gone' {
  const pair = pairOf(response)
  if (pair === undefined) return 'gone'
  return equalBytes(pair.value, slot.number) ? pair.modRevision : 'not'
}

const isFull = (error: unknown): error is DureError => error instanceof DureError && error.code === 'disk'

const pairOf = (response: ResponseOperation | undefined): KeyValue | undefined =>
  response?.kind === 'range' ? response.pairs[0] : undefined

const wantsPrevious = (operation: RequestOperation): boolean =>
  operation.kind !== 'put' || operation.previous === true

const goneWithSession = (): DureError =>
  new DureError(
    'session-expired',
    'the record of this write is gone, so it is unknown whether an earlier attempt was applied: read to find out',
    { outcome: 'unknown' },
  )
