import { assert } from '../../../foundation/assert.ts'
import { equalBytes, utf8 } from '../../../foundation/bytes.ts'
import { DureError } from '../../../foundation/errors.ts'
import { resultToJson } from '../../../foundation/json/to-json.ts'
import { getMany } from '../../../ports/key-value/get-many.ts'
import { dependingOn, type HandlerWrites } from '../../../ports/key-value/handler-writes.ts'
import type { CallOptions, Comparison, Operation, Stored } from '../../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import { absent, type Version } from '../../../ports/key-value/version.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { type ClaimedSaga, claimLost, retryPastLease, retryWhileClaimed } from './claimed-saga.ts'
import { discardDeadJobsOfRun } from './dead-jobs.ts'
import { isStep, readRun, readStep } from './decode-rows.ts'
import { deleteRows } from './delete-rows.ts'
import { deleteFanOuts } from './fan-out.ts'
import {
  emptyInbox,
  endMessage,
  type Inbox,
  type Message,
  putInbox,
  readInbox,
  type StoredInbox,
  withoutMessage,
  withRefused,
} from './inbox.ts'
import type { JournalRow, JournalSnapshot } from './journal-cache.ts'
import { hasKeptResults } from './kept-keys.ts'
import { putRun } from './run-index.ts'
import { enqueueSaga } from './saga-queues.ts'
import {
  DATA_BYTES_MAX,
  hasFailed,
  logRange,
  type RunRecord,
  rowKey,
  type StepRecord,
  stepOf,
} from './saga-rows.ts'
import { withoutEnd } from './step-transitions.ts'
import { requestedStop, stoppedRows, stoppedState } from './stop-request.ts'
import { withKeyTargets } from './used-id.ts'
import { WriteChain } from './write-chain.ts'

/**
 * The stored progress of a saga that this worker has claimed. Each write is conditional on the claim, which fences off
 * previous workers. It is also conditional on the version of the row that it replaces, so that a write that commits
 * after its timeout cannot overwrite a newer one.
 */
export class Journal {
  readonly #context: BlockContext
  readonly claimed: ClaimedSaga
  /** The encoded value and the version of each step's row, by step name. */
  readonly #rows = new Map<string, JournalRow>()
  #rowBytes = 0
  readonly steps = new Map<string, StepRecord>()
  /** The input of the saga, as JSON. */
  input: Uint8Array = utf8('{}')
  #run: { readonly record: RunRecord; readonly version: Version }
  #inbox: StoredInbox
  #report: Pick<Stored, 'value' | 'version'> = { value: undefined, version: absent }
  /** The version of this worker's last write of the saga's state row, including the write that released the claim. */
  #writtenRunVersion: Version | undefined
  /**
   * The number of commits that are in flight or have thrown. While it is not zero, the store may have rows that `#rows`
   * lacks, so the journal must not be cached.
   */
  #unconfirmedCommits = 0
  readonly #chain: WriteChain
  readonly #stop = new AbortController()

  private constructor(
    context: BlockContext,
    claimed: ClaimedSaga,
    run: { readonly record: RunRecord; readonly version: Version },
    inbox: StoredInbox,
  ) {
    this.#context = context
    this.claimed = claimed
    this.#run = run
    this.#inbox = inbox
    this.#chain = new WriteChain(context.store, claimed)
  }

  /**
   * Creates the in-memory journal of a saga that was started and claimed in one commit, without reading the store. That
   * commit wrote all its rows, so they have the same version as the claim.
   */
  static ofNew(context: BlockContext, claimed: ClaimedSaga, run: RunRecord, input: Uint8Array): Journal {
    const inbox = emptyInbox(claimed.saga, claimed.id)
    const journal = new Journal(context, claimed, { record: run, version: claimed.claim.version }, inbox)
    journal.input = input
    return journal
  }

  /**
   * Reads the journal from the store, or from `cached` if the saga's state row has not changed since it was cached.
   * Returns undefined if the saga was removed. It keeps stale steps that the caller has to check (`kept-results.ts`).
   */
  static async open(
    context: BlockContext,
    claimed: ClaimedSaga,
    cached?: JournalSnapshot,
  ): Promise<Journal | undefined> {
    const { store } = context
    const { saga, id, signal } = claimed
    const keys = (['run', 'in', 'used', 'interrupt', 'report'] as const).map((part) => rowKey(saga, part, id))
    const [run, inbox, used, request, report] = await getMany(store, keys, { signal })
    if (!run!.exists) return undefined
    const record = readRun(run!, `the saga ${saga}/${id}`)
    const journal = new Journal(
      context,
      claimed,
      { record, version: run!.version },
      readInbox(saga, id, inbox!),
    )
    journal.#report = report!
    journal.#noteStop(journal.inbox.stop ?? requestedStop(request!, `${saga}/${id}`, record))
    // A stop needs no steps, which may be malformed.
    if (journal.stopSignal.aborted) return journal
    if (record.hasStaleSteps && hasKeptResults(record.keptKeys)) {
      await journal.#readRows({ signal })
      return journal
    }
    if (record.hasStaleSteps) await journal.deleteStaleSteps()
    // The worker in whose memory the run was waiting has died.
    if (record.inMemory !== undefined) await journal.writeRun({ ...journal.run, inMemory: undefined })
    if (cached?.runVersion === run!.version) {
      journal.input = cached.input
      for (const [name, row] of cached.rows) journal.#load(name, row)
      return journal
    }
    await journal.#readRows({ signal })
    if (used!.exists && !record.isIdReused && journal.steps.size === 0)
      await journal.writeRun({ ...journal.run, isIdReused: true })
    return journal
  }

  /** Reads the journal of a run without claiming it, for a dry run. Returns undefined if the run was removed. */
  static async read(
    context: BlockContext,
    claimed: ClaimedSaga,
    call: CallOptions,
  ): Promise<Journal | undefined> {
    const { saga, id } = claimed
    const readState = async () => {
      const stored = await context.store.get(rowKey(saga, 'run', id), call)
      return stored.exists
        ? { record: readRun(stored, `the saga ${saga}/${id}`), version: stored.version }
        : undefined
    }
    for (let run = await readState(); run !== undefined;) {
      const journal = new Journal(context, claimed, run, emptyInbox(saga, id))
      await journal.#readRows(call)
      if (run.record.hasStaleSteps) journal.steps.clear()
      const before = run.record
      run = await readState()
      // A worker may have replaced the journal meanwhile.
      if (run && run.record.generation === before.generation && run.record.runId === before.runId)
        return journal
    }
    return undefined
  }

  /** Returns a copy for a replay that writes nothing, in which these steps have not ended. */
  withOpenSteps(orders: readonly number[]): Journal {
    const open = new Set(orders)
    return this.withSteps((record) => (open.has(record.order) ? withoutEnd(record) : record))
  }

  /** A copy with changed records, for a replay that writes nothing. */
  withSteps(change: (record: StepRecord) => StepRecord): Journal {
    const copy = new Journal(
      this.#context,
      this.claimed,
      this.#run,
      emptyInbox(this.claimed.saga, this.claimed.id),
    )
    copy.input = this.input
    for (const [name, record] of this.steps) copy.steps.set(name, change(record))
    return copy
  }

  async #readRows(call: CallOptions): Promise<void> {
    const { saga, id } = this.claimed
    for await (const { key, value, version } of this.#context.store.range(logRange(saga, id), call)) {
      const name = stepOf(key)
      // The values are copied, because a cached slice would keep the store's whole response in memory.
      if (name === '') this.input = new Uint8Array(value)
      else if (isStep(name)) this.#load(name, { value: new Uint8Array(value), version })
    }
  }

  /** The approximate size of the input and the steps. */
  get sizeBytes(): number {
    return this.input.length + this.#rowBytes
  }

  #setRow(name: string, row: JournalRow | undefined): void {
    this.#rowBytes += (row?.value.length ?? 0) - (this.#rows.get(name)?.value.length ?? 0)
    if (row === undefined) this.#rows.delete(name)
    else this.#rows.set(name, row)
  }

  /**
   * Deletes the steps that remain from before `continueAsNew`. The deletions are conditional on the version of the
   * saga's state row, so a delayed one cannot delete a step that was written after the restart.
   */
  async deleteStaleSteps(): Promise<void> {
    const { saga, id, claim } = this.claimed
    const steps = { ...logRange(saga, id), from: rowKey(saga, 'log', id, '\0') }
    const comparisons = [claim, this.#runRow()]
    const { store } = this.#context
    await this.withRetries(() => discardDeadJobsOfRun(this.#context, { saga, id, run: this.run }))
    const deleteAll = async () =>
      (await deleteFanOuts(store, saga, id, comparisons)) && deleteRows(store, steps, comparisons)
    if (!(await this.withRetries(deleteAll))) throw claimLost(this.claimed)
    for (const name of this.steps.keys()) this.#setRow(name, undefined)
    this.steps.clear()
    await this.writeRun({ ...this.run, hasStaleSteps: undefined, frontier: undefined })
  }

  #load(name: string, row: JournalRow): void {
    const { saga, id } = this.claimed
    this.steps.set(name, readStep(row, name, `${saga}/${id}`))
    this.#setRow(name, row)
    if (this.claimed.isRecovered)
      for (const use of this.steps.get(name)!.keyUses ?? []) this.claimed.keyTargets.add(use)
  }

  /** Returns the journal's rows for caching, after `release`. Undefined if the outcome of a write is not known. */
  snapshot(): JournalSnapshot | undefined {
    if (this.#unconfirmedCommits > 0 || this.#writtenRunVersion === undefined) return undefined
    return { runVersion: this.#writtenRunVersion, input: this.input, rows: this.#rows }
  }

  get run(): RunRecord {
    return this.#run.record
  }

  get inbox(): Inbox {
    return this.#inbox.inbox
  }

  /** Reads the inbox again, after a message, a cancellation or a request to stop may have arrived. */
  async readInbox(reported?: Version): Promise<void> {
    // The watch of the inboxes also reports the writes of this journal, and those that it has read already.
    if (reported === this.#inbox.version) return
    const { saga, id, signal } = this.claimed
    // A transaction cannot put its stop into the inbox, and a later cancellation must not overtake it.
    const keys = [this.#inbox.key, rowKey(saga, 'interrupt', id)]
    const [stored, request] = await getMany(this.#context.store, keys, { signal })
    // Keep the newer version of the inbox, because the responses to two reads may arrive out of order.
    if (stored!.version > this.#inbox.version) this.#inbox = readInbox(saga, id, stored!)
    this.#noteStop(this.inbox.stop ?? requestedStop(request!, `${saga}/${id}`, this.run))
  }

  /** Aborts once `run.stop` is known to have been called. Its reason is an error with the caller's reason as its message. */
  get stopSignal(): AbortSignal {
    return this.#stop.signal
  }

  #noteStop(reason: string | undefined): void {
    if (reason !== undefined) this.#stop.abort(new DureError('stopped', reason))
  }

  /** Stores the record of a step, atomically with `more`. Throws `lease-lost` if the claim or one of `writes` is lost. */
  async write(
    name: string,
    record: StepRecord,
    more: readonly Operation[] = [],
    writes?: HandlerWrites,
  ): Promise<void> {
    const own = this.#stepRow(name)
    const value = encode(record)
    const isFinished = record.end !== undefined && (!hasFailed(record) || record.undo === 'done')
    const operations: Operation[] = [{ kind: 'put', key: own.key, value }, ...more]
    const version = await this.#commit(own, operations, undefined, isFinished ? 'finished' : 'other', writes)
    this.#setRow(name, { value, version: version! })
    this.steps.set(name, record)
  }

  /** Called when the run acts on the outcome of a step. Later writes then fail if a failover has lost that outcome. */
  dependOn(name: string): void {
    const row = this.#rows.get(name)
    if (row !== undefined && this.#chain.mayLose(row)) this.#chain.dependOn(this.#stepRow(name))
  }

  /** Returns the write of a step's record and its conditions, for a transaction of the application. */
  prepareWrite(name: string, record: StepRecord): { row: Comparison; earlier: Comparison[]; put: Operation } {
    const row = this.#stepRow(name)
    const put: Operation = { kind: 'put', key: row.key, value: encode(record) }
    return { row, earlier: this.#chain.conditionsOf(row), put }
  }

  /**
   * Returns the record that a write from `prepareWrite` has stored. If none has committed, it stores `record`, so that
   * none can commit later. `isAcknowledged` says that the store has reported the commit of such a write.
   */
  fence(
    name: string,
    record: StepRecord,
    { isAcknowledged }: { isAcknowledged: boolean },
  ): Promise<StepRecord> {
    const { store } = this.#context
    const { claim } = this.claimed
    const { row, put } = this.prepareWrite(name, record)
    return this.withRetries(async () => {
      let stored = await store.get(row.key)
      if (stored.version <= row.version) {
        // Unlike a read, a commit ends the lease if the store has lost commits.
        const { committed } = await this.#chain.commit([claim, row], [put])
        this.#chain.throwIfLost(committed && isAcknowledged)
        stored = await store.get(row.key)
      }
      if (!stored.exists || stored.version === row.version) throw claimLost(this.claimed)
      this.#load(name, { value: new Uint8Array(stored.value), version: stored.version })
      return this.steps.get(name)!
    })
  }

  /** Deletes a step, together with the message that reports the end of its child or its jobs. */
  async remove(name: string): Promise<void> {
    const own = this.#stepRow(name)
    const before = this.#inbox
    const messages = before.inbox.messages.filter((message) => message.name !== endMessage(name))
    const hasMessage = messages.length < before.inbox.messages.length
    const operations: Operation[] = [{ kind: 'delete', key: own.key }]
    if (hasMessage) operations.push(putInbox(before, { ...before.inbox, messages }))
    if ((await this.#commit(own, operations, before)) === undefined) return this.remove(name)
    if (hasMessage) await this.readInbox()
    this.#setRow(name, undefined)
    this.steps.delete(name)
  }

  /**
   * Records the end of a step that waits for a message, and atomically removes `message` from the inbox. `message` is
   * undefined if the wait timed out. If the inbox has changed in the store, this method writes nothing, refreshes
   * `this.inbox` and returns false. A record without an end marks the message as refused instead.
   */
  async take(
    name: string,
    record: StepRecord,
    message: Message | undefined,
    more: readonly Operation[] = [],
  ): Promise<boolean> {
    const own = this.#stepRow(name)
    const before = this.#inbox
    if (message !== undefined && !before.inbox.messages.includes(message)) return false
    const value = encode(record)
    const operations: Operation[] = [{ kind: 'put', key: own.key, value }, ...more]
    const inbox =
      message === undefined
        ? undefined
        : (record.end === undefined ? withRefused : withoutMessage)(before.inbox, message)
    if (inbox !== undefined) operations.push(putInbox(before, inbox))
    const version = await this.#commit(own, operations, before)
    if (version === undefined) return false
    this.#setRow(name, { value, version })
    this.steps.set(name, record)
    if (inbox !== undefined && this.#inbox === before) this.#inbox = { ...before, version, inbox }
    return true
  }

  /** Replaces `this.inbox`. If it has changed in the store, this method refreshes it instead, and returns false. */
  async writeInbox(inbox: Inbox): Promise<boolean> {
    const before = this.#inbox
    const comparisons = [this.claimed.claim, { key: before.key, version: before.version }]
    const result = await this.withRetries(() => this.#chain.commit(comparisons, [putInbox(before, inbox)]))
    if (!result.committed && result.found[0] !== this.claimed.claim.version) throw claimLost(this.claimed)
    if (!result.committed) await this.readInbox()
    else if (this.#inbox === before) this.#inbox = { ...before, version: result.version, inbox }
    return result.committed
  }

  /** Stores the value of `steps.report`, unless it is stored already. */
  async writeReport(value: Uint8Array): Promise<void> {
    if (this.#report.value !== undefined && equalBytes(this.#report.value, value)) return
    const key = rowKey(this.claimed.saga, 'report', this.claimed.id)
    const version = await this.#commit({ key, version: this.#report.version }, [{ kind: 'put', key, value }])
    this.#report = { value, version: version! }
  }

  /** Stores the state of the saga, and keeps the claim. */
  async writeRun(record: RunRecord, more: readonly Operation[] = []): Promise<void> {
    const { saga, id } = this.claimed
    const version = await this.#commit(this.#runRow(), [...putRun(saga, id, record, this.run), ...more])
    this.#run = { record, version: version! }
    // Compensations act on this phase. In the other, the row may change while a step's transaction is open.
    if (record.phase === 'undoing') this.#chain.dependOn(this.#runRow())
  }

  /**
   * Stores the state of the saga, and releases the claim. Returns false if the inbox has changed: then the worker keeps
   * the claim, and `inbox` is up to date. Throws the reason of `stopSignal` if the saga is to be stopped instead.
   */
  async release(record: RunRecord, more: readonly Operation[] = []): Promise<boolean> {
    this.stopSignal.throwIfAborted()
    return this.#release(record, more)
  }

  /** Ends the saga after `stopSignal` has aborted. */
  async releaseStopped(): Promise<void> {
    const { saga, id } = this.claimed
    const { message } = this.stopSignal.reason as Error
    const record = stoppedState(this.run, message, this.#context.runtime.clock.wallMs())
    while (!(await this.#release(record, stoppedRows(saga, id, this.run, message))));
  }

  async #release(record: RunRecord, more: readonly Operation[]): Promise<boolean> {
    const own = this.#runRow()
    const { saga, id, leave, keyTargets } = this.claimed
    const queueRow = enqueueSaga(saga, id, record, this.#context.runtime.clock.wallMs())
    const called = [...this.steps.values()].flatMap(({ child }) => child?.saga ?? [])
    const childSagas =
      called.length === 0 ? record.childSagas : [...new Set([...(record.childSagas ?? []), ...called])]
    const next = withKeyTargets({ ...record, childSagas, inMemory: undefined }, keyTargets)
    const operations = [...leave(), ...queueRow, ...putRun(saga, id, next, this.run), ...more]
    return (await this.#commit(own, operations, this.#inbox, 'release')) !== undefined
  }

  /** The steps that were written under this claim, the latest first. */
  #writtenSteps(): Comparison[] {
    const written = [...this.#rows].filter(([, row]) => this.#chain.mayLose(row))
    return written.map(([name]) => this.#stepRow(name)).sort((left, right) => right.version - left.version)
  }

  #stepRow(name: string): Comparison {
    const { saga, id } = this.claimed
    return { key: rowKey(saga, 'log', id, name), version: this.#rows.get(name)?.version ?? absent }
  }

  #runRow(): Comparison {
    return { key: rowKey(this.claimed.saga, 'run', this.claimed.id), version: this.#run.version }
  }

  /**
   * Commits `operations` if this worker still has its claim on the saga. `own` is the expected version of a row that
   * only the claiming worker writes. Returns the new version, or undefined if the comparison `inbox` failed.
   */
  async #commit(
    own: Comparison,
    operations: readonly Operation[],
    inbox?: Comparison,
    kind: 'finished' | 'release' | 'other' = 'other',
    writes?: HandlerWrites,
  ): Promise<Version | undefined> {
    const claim = dependingOn(this.claimed.claim, writes)
    const rows = inbox === undefined ? [own] : [own, inbox]
    const comparisons = [claim, ...rows.map(({ key, version }) => ({ key, version }))]
    // A suspended run depends on its pending steps too, such as the start of a child.
    const latest = kind === 'release' ? this.#writtenSteps()[0] : undefined
    this.#unconfirmedCommits++
    const commit = async (isRetry: boolean): Promise<Version | undefined> => {
      const result = await this.#chain.commit(comparisons, operations, latest)
      if (result.committed) return result.version
      const [claimed, found] = result.found
      if (claimed !== claim.version) throw claimLost(this.claimed)
      // The row has changed, and no other process writes it. So an earlier attempt of this commit succeeded, and only
      // its response was lost.
      if (isRetry && found !== own.version) return found
      assert(found === own.version, 'only the worker that has claimed a saga writes its journal')
      await this.readInbox()
      return undefined
    }
    const version = await (kind === 'finished'
      ? retryPastLease(this.#context.runtime, this.claimed, commit)
      : this.withRetries(commit))
    if (kind !== 'release' && this.#chain.isInDoubt)
      await this.withRetries(() => this.#chain.verify(this.#writtenSteps()))
    this.#unconfirmedCommits--
    if (equalBytes(own.key, this.#runRow().key)) this.#writtenRunVersion = version
    return version
  }

  withRetries<Value>(request: (isRetry: boolean) => Promise<Value>): Promise<Value> {
    return retryWhileClaimed(this.#context.runtime, this.claimed, request)
  }
}

/** Round-trips a result through JSON, so that the saga function sees the same value on its first run and on replay. */
export const encodeResult = (result: unknown, what: string): unknown => {
  if (result === undefined) return undefined
  const json = resultToJson(result)
  checkDataSize(json, what)
  return JSON.parse(json)
}

export function checkDataSize(json: string, what: string): void {
  const sizeBytes = Buffer.byteLength(json)
  if (sizeBytes <= DATA_BYTES_MAX) return
  refuseArgument(
    `${what} has ${sizeBytes} bytes`,
    `at most ${DATA_BYTES_MAX} are accepted: store the data elsewhere, and pass a reference to it`,
  )
}

const encode = (record: StepRecord): Uint8Array => utf8(JSON.stringify(record))
