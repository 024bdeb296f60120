import { BackgroundTask } from '../../blocks/core/background-task.ts'
import { type BlockContext, pause, sleep } from '../../blocks/core/block-context.ts'
import type { ClaimSession } from '../../blocks/core/claim/claim-session.ts'
import { hasCode } from '../../blocks/core/classify-error.ts'
import { errorText } from '../../blocks/core/error-text.ts'
import type { Closable } from '../../blocks/core/graceful-close.ts'
import { inFlight, logOf, monitorOf } from '../../blocks/core/monitor.ts'
import { logMalformed } from '../../blocks/core/rows/parse-row.ts'
import { text, utf8 } from '../../foundation/bytes.ts'
import { detached } from '../../foundation/detached.ts'
import { DureError } from '../../foundation/errors.ts'
import { checkResourceName } from '../../foundation/resource-name.ts'
import type { SqlTransaction } from '../../ports/key-value/sql-transaction.ts'
import { absent, type Version } from '../../ports/key-value/version.ts'
import type { JoinableDatabase, SqlBranch } from '../../ports/sql/sql-database.ts'
import { inSpan } from '../../tracing/in-span.ts'
import { withoutSpans } from '../../tracing/own-io.ts'
import { Coordinator, type TransactionHandle } from './coordinator.ts'
import type { DecisionCleaner } from './decision-cleaner.ts'
import {
  type BranchRecord,
  type Decision,
  decisionKey,
  decodeDecision,
  encodeDecision,
  ID_PREFIX,
  STORE_ID_KEY,
} from './decision-rows.ts'
import {
  branchId,
  DONE_TTL_MS,
  finishBranch,
  finishPending,
  missingBranchError,
  recordProgress,
} from './pending-branches.ts'
import { withBranches } from './with-branches.ts'

const NAME_CHARACTERS_MAX = 31
const RECOVERY_INTERVAL_MS = 2_000
const RETRY_DELAY_MS = 500
/**
 * If preparing a transaction takes longer than this, a row with the state `open` is written to the store, so that
 * operators see the transaction listed as pending.
 */
const SLOW_MS = 1_000
/** How long the identities of the databases are cached. They change if a URL comes to name another server. */
const IDENTITY_MS = 10_000

interface Transaction extends TransactionHandle {
  readonly records: Record<string, BranchRecord>
}

type Outcome = 'commit' | 'abort' | 'unknown'

/**
 * Atomic transactions across several of your databases, using two-phase commit.
 *
 * ```ts
 * const both = dure.databases({ shop: postgres(shopUrl), bank: mariadb(bankUrl) })
 * await both.transact(async ({ shop, bank }) => {
 *   await shop.query('insert into orders values ($1)', [7])
 *   await bank.query('update accounts set won = won - ? where id = ?', [40, 1])
 * })
 * ```
 *
 * Guarantee: if `transact` resolves, every database has committed or will commit. If it rejects with the outcome
 * `failed`, none has. The decision is recorded in the store. If this process crashes, any process that has called
 * `dure.databases` with the same databases finishes the transaction. The changed rows stay locked until then.
 *
 * There is no isolation across databases: a reader may see the change in one shortly before it appears in another.
 */
export class JoinedDatabases<Name extends string = string> implements AsyncDisposable {
  readonly #context: BlockContext
  readonly #databases: ReadonlyMap<Name, JoinableDatabase>
  readonly #cleaner: DecisionCleaner
  readonly #coordinator: Coordinator
  readonly #where: string
  /** Keeps read-your-writes for commits that no pool of `dure.databases` has seen. */
  readonly #onUnroutedCommit: () => void
  /** Reports failures of store writes that are retried or that no caller waits for. */
  readonly #writes: BackgroundTask
  readonly #recovery: AsyncDisposable
  #identities: { readonly records: Transaction['records']; readonly untilMs: number } | undefined
  #storeId: Promise<string> | undefined

  constructor(
    context: BlockContext,
    session: ClaimSession,
    databases: Readonly<Record<Name, JoinableDatabase>>,
    cleaner: DecisionCleaner,
    onUnroutedCommit: () => void = () => {},
  ) {
    this.#onUnroutedCommit = onUnroutedCommit
    this.#cleaner = cleaner
    this.#coordinator = new Coordinator(context, session)
    this.#context = context
    this.#databases = new Map(Object.entries(databases) as [Name, JoinableDatabase][])
    this.#where = `databases ${this.#name}`
    this.#writes = new BackgroundTask(context, { where: this.#where, action: 'record decisions' })
    for (const name of this.#databases.keys()) {
      checkResourceName('database', name, NAME_CHARACTERS_MAX)
    }
    // Start recovery now instead of at the first transaction, because a crashed process may have left rows locked.
    this.#recovery = this.#startRecovery()
  }

  /**
   * Calls `run` with one transaction per database, and commits all of them or none. Rejects with the error that `run`
   * throws, with a database's error, or with the outcome `unknown` if the decision cannot be read from the store
   * or a prepared branch is missing.
   */
  transact<Result>(
    run: (databases: Readonly<Record<Name, SqlTransaction>>) => Promise<Result>,
  ): Promise<Result> {
    const name = `transact ${[...this.#databases.keys()].join(', ')}`
    const running = inSpan(this.#context, { name }, () => this.#transact(run))
    return inFlight(this.#context, 'databases.transact', running)
  }

  async #transact<Result>(
    run: (databases: Readonly<Record<Name, SqlTransaction>>) => Promise<Result>,
  ): Promise<Result> {
    const records = { ...(await this.#identify()) }
    const handle = { ...(await this.#coordinator.begin(await this.#loadStoreId())), records }
    const { id } = handle
    const branches = new Map<Name, SqlBranch>()
    let result: Result
    try {
      await this.#beginAll(id, branches)
      result = await withBranches(branches, run)
    } catch (error) {
      await Promise.all([...branches.values()].map((branch) => branch.rollback()))
      throw error
    }
    const stopRecording = this.#recordWhenSlow(handle)
    const prepared = await Promise.allSettled([...branches.values()].map((branch) => branch.prepare()))
    const version = await stopRecording()
    const failed = prepared.find(({ status }) => status === 'rejected')
    if (failed?.status === 'rejected') {
      await this.#rollBack(handle)
      throw failed.reason
    }
    for (const [name, branch] of branches) records[name] = { ...records[name], receipt: branch.receipt?.() }
    await this.#decide(handle, version)
    const hasReceipts = [...branches.values()].every((branch) => branch.receipt !== undefined)
    // Delete the decision row only if every database has committed. Otherwise recovery needs it to finish the rest.
    if (await this.#finish(handle, 'commit')) this.#cleaner.remove(id, { hasReceipts })
    return result
  }

  /** Stops recovering the transactions of crashed processes. The databases stay open. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.#recovery[Symbol.asyncDispose]()
  }

  get #name(): string {
    return [...this.#databases.keys()].sort().join(',')
  }

  async #identify(): Promise<Transaction['records']> {
    const nowMs = this.#context.runtime.clock.monotonicMs()
    if (this.#identities !== undefined && nowMs < this.#identities.untilMs) return this.#identities.records
    const entries = [...this.#databases].map(async ([name, { branches }]) => [
      name,
      { identity: await branches.identity?.() },
    ])
    this.#identities = {
      records: Object.fromEntries(await Promise.all(entries)),
      untilMs: nowMs + IDENTITY_MS,
    }
    return this.#identities.records
  }

  /** Returns whether every branch was finished. Throws if a branch to commit is missing. */
  async #finish({ id, records }: Transaction, action: 'commit' | 'rollback'): Promise<boolean> {
    const where = this.#where
    const results = await Promise.all(
      [...this.#databases].map(async ([name, database]) => {
        try {
          const missing = await finishBranch(database, branchId(id, name), action, records[name]?.receipt)
          if (missing === 'unconfirmed' && (await this.#wasRecovered(id, name))) return true
          return missing === undefined || missingBranchError(id, name, missing)
        } catch (err) {
          logOf(this.#context).warn(
            { event: 'branch-unfinished', where, id, database: name, err },
            `${where}: the ${action} of ${id} in ${name} is left to recovery, and its rows stay locked until then: ${errorText(err)}`,
          )
          return false
        }
      }),
    )
    if (action === 'commit' && [...this.#databases.values()].some(({ isRouted }) => !isRouted))
      this.#onUnroutedCommit()
    const finished = [...this.#databases.keys()].filter((_, i) => results[i] === true)
    // No caller waits for this write. Without it, recovery only warns of branches that it cannot confirm.
    if (action === 'commit' && finished.length < results.length)
      void recordProgress(this.#context.store, id, { finished, confirmed: finished }).then(
        () => this.#writes.succeeded(),
        (error: unknown) => this.#writes.failed(error),
      )
    for (const result of results) if (result instanceof DureError) throw result
    return !results.includes(false)
  }

  /** Whether recovery has committed a branch, which it does if the coordinator is slow. */
  async #wasRecovered(id: string, name: Name): Promise<boolean> {
    try {
      const { value } = await this.#context.store.get(decisionKey(id))
      return value !== undefined && decodeDecision(id, value).confirmed?.includes(name) === true
    } catch {
      // Without the row there is no proof, and the caller reports the outcome as unknown.
      return false
    }
  }

  /** Every process runs recovery. An election would need a name, and equal names do not imply equal databases. */
  #startRecovery(): AsyncDisposable {
    const name = this.#name
    const task = new BackgroundTask(this.#context, {
      where: this.#where,
      action: 'finish pending transactions',
      worker: { kind: 'databases', name },
    })
    const stopped = new AbortController()
    const { closables } = monitorOf(this.#context)
    const running = detached(() => this.#recover(task, stopped.signal)).finally(() => {
      closables.delete(recovery)
      task.close()
    })
    // `dure.close` calls `close`, which does not wait for a running pass: another process can repeat it.
    const close = async (): Promise<void> => stopped.abort()
    const recovery: Closable = { close, [Symbol.asyncDispose]: () => close().then(() => running) }
    closables.add(recovery)
    return recovery
  }

  /** Returns the id of the store, which prefixes all transaction ids. Creates the id if the store has none yet. */
  #loadStoreId(): Promise<string> {
    const { runtime, store } = this.#context
    const load = async (): Promise<string> => {
      const found = await store.get(STORE_ID_KEY)
      if (found.exists) return text(found.value)
      const own = `${ID_PREFIX}${runtime.random.id().toString(36)}`
      await store.put(STORE_ID_KEY, utf8(own), { ifVersion: absent }).catch((error: DureError) => {
        if (error.code !== 'comparison-failed') throw error
      })
      return text((await store.get(STORE_ID_KEY)).value!)
    }
    this.#storeId ??= load().catch((error) => {
      this.#storeId = undefined
      throw error
    })
    return this.#storeId
  }

  /**
   * Begins the transaction in all databases concurrently. Each branch that has begun is added to `branches`, even if
   * another one fails.
   */
  async #beginAll(id: string, branches: Map<Name, SqlBranch>): Promise<void> {
    const begun = await Promise.allSettled(
      [...this.#databases].map(async ([name, database]) => {
        const onIncompleteRollback = (): void =>
          logOf(this.#context).warn(
            { event: 'rollback-incomplete', where: this.#where, id, database: name },
            `${this.#where}: ${id} was rolled back, but its writes to non-transactional tables in ${name} remain. Undo them, and convert those tables to InnoDB`,
          )
        return [name, await database.branches.begin(branchId(id, name), onIncompleteRollback)] as const
      }),
    )
    for (const each of begun) if (each.status === 'fulfilled') branches.set(...each.value)
    const failed = begun.find(({ status }) => status === 'rejected')
    if (failed?.status === 'rejected') throw failed.reason
  }

  /**
   * Starts a timer that records the transaction in the store as `open` if preparing is slow. The returned function
   * stops the timer, and returns the version of that row.
   */
  #recordWhenSlow({ id, lease }: Transaction): () => Promise<Version> {
    const { store, runtime } = this.#context
    let version = Promise.resolve(absent)
    const timer = runtime.timer(SLOW_MS, () => {
      const recorded = store.put(decisionKey(id), this.#decision('open', {}), { ifVersion: absent, lease })
      // If this write fails, assume that the row is absent. That is safe even if the write took effect: the commit
      // decision then fails its version check, and all databases roll back.
      version = recorded.then(
        (written) => {
          this.#writes.succeeded()
          return written.version
        },
        (error: unknown) => {
          this.#writes.failed(error)
          return absent
        },
      )
    })
    return () => {
      timer.cancel()
      return version
    }
  }

  /**
   * Writes the commit decision to the store. This write is the transaction's commit point. It succeeds only while the
   * coordinator's fencing row exists, and recovery aborts undecided transactions only after that row is gone, so the
   * two cannot conflict.
   */
  async #decide(handle: Transaction, version: Version): Promise<void> {
    const { store, runtime } = this.#context
    const sentAtMs = runtime.clock.monotonicMs()
    let cause: unknown
    let outcome: Outcome = 'abort'
    try {
      if ((await store.commit(this.#decisionCommit(handle, version, 'commit'))).committed) return
      cause = new Error('this process could not reach the store for too long')
    } catch (error) {
      cause = error
      // If the commit decision was definitely not written, roll back at once. Waiting to store an abort first would
      // keep the rows locked for as long as the store rejects writes.
      const isRefused = error instanceof DureError && error.outcome === 'failed'
      if (!isRefused) outcome = await this.#resolveDecision(handle, sentAtMs)
    }
    if (outcome === 'commit') return
    if (outcome === 'unknown') {
      const message =
        'the outcome of the transaction could not be read from the store: recovery will commit or roll it back in all databases'
      throw new DureError('unavailable', message, { outcome, cause })
    }
    await this.#rollBack(handle)
    const message = `the databases were not changed: ${errorText(cause)}`
    throw new DureError('unavailable', message, { retryable: true, cause })
  }

  /**
   * Finds out whether the transaction committed, when it is unknown whether its commit decision was written. If no
   * decision is stored, this writes an abort, so that the earlier write cannot succeed later.
   *
   * A missing decision row could also mean that recovery committed the transaction and the row then expired. So the
   * result is `abort` only if the coordinator's fencing row still exists, and `sentAtMs` is too recent for a decision
   * row to have expired. Otherwise it is `unknown`.
   */
  async #resolveDecision(handle: Transaction, sentAtMs: number): Promise<Outcome> {
    const { store, runtime } = this.#context
    for (;;) {
      try {
        const found = await store.get(decisionKey(handle.id))
        const state = found.exists ? decodeDecision(handle.id, found.value).state : 'open'
        this.#writes.succeeded()
        if (state === 'commit' || state === 'done') return 'commit'
        if (state === 'open') {
          const aborted = await store.commit(this.#decisionCommit(handle, found.version, 'abort'))
          if (!aborted.committed && aborted.found[1] !== found.version) continue
          if (!aborted.committed) return 'unknown'
        }
        return runtime.clock.monotonicMs() - sentAtMs < DONE_TTL_MS / 2 ? 'abort' : 'unknown'
      } catch (error) {
        this.#writes.failed(error)
        if (handle.lease.signal.aborted || hasCode(error, 'corrupt')) return 'unknown'
        // Retry at a fixed interval without backoff, because the transaction's rows stay locked in every database
        // meanwhile.
        await sleep(runtime, RETRY_DELAY_MS)
      }
    }
  }

  #decisionCommit(
    { id, isCoordinatorAlive, records }: Transaction,
    version: Version,
    state: 'commit' | 'abort',
  ) {
    const key = decisionKey(id)
    const comparisons = [isCoordinatorAlive, { key, version }]
    return { comparisons, operations: [{ kind: 'put', key, value: this.#decision(state, records) }] } as const
  }

  /** Rolls back a transaction that can no longer be committed. */
  async #rollBack(handle: Transaction): Promise<void> {
    const isFinished = await this.#finish(handle, 'rollback')
    void this.#recordAbort(handle, isFinished)
  }

  /**
   * Writes the abort decision to the store, so that recovery rolls the transaction back in databases that are
   * unreachable now or that finish preparing late.
   */
  async #recordAbort({ id, lease, records }: Transaction, isFinished: boolean): Promise<void> {
    const { store } = this.#context
    const row = this.#decision(isFinished ? 'undone' : 'abort', records)
    // Stop retrying when the coordinator's lease is lost, because recovery then presumes an abort even without this
    // row.
    await this.#writes.retryUntilAborted(lease.signal, () =>
      store.put(decisionKey(id), row, isFinished ? { ttlMs: DONE_TTL_MS } : {}),
    )
  }

  /**
   * Runs two-phase commit recovery in a loop. The interval is fixed, even after errors, because rows stay locked until
   * recovery succeeds.
   */
  async #recover(task: BackgroundTask, signal: AbortSignal): Promise<void> {
    const { store, runtime } = this.#context
    const onMalformed = logMalformed(this.#context, this.#where)
    const where = this.#where
    const onUnconfirmed = (database: string, err: unknown): void =>
      logOf(this.#context).warnOnce(
        { event: 'branch-unconfirmed', where, database },
        `${where}: ${errorText(err)}`,
      )
    let before = new Set<string>()
    while (!signal.aborted) {
      const seen = new Set<string>()
      // Recover a transaction only once it has been seen in two consecutive passes, because most are finished by their
      // own coordinator before that.
      const isDue = (id: string): boolean => seen.add(id) && before.has(id)
      const errors: unknown[] = []
      const onError = (database: string, cause: unknown): void => {
        const code = cause instanceof DureError ? cause.code : 'unavailable'
        errors.push(new DureError(code, `database ${database}: ${errorText(cause)}`, { cause }))
      }
      try {
        const options = { signal, isDue, onError, onUnconfirmed, onMalformed }
        await withoutSpans(() => finishPending(store, this.#databases, options))
        before = seen
      } catch (error) {
        if (hasCode(error, 'closed')) return
        errors.push(error)
        before = new Set([...before, ...seen])
      }
      if (signal.aborted) return
      if (errors.length > 0) task.failed(errors[0])
      else task.succeeded()
      await pause(runtime, RECOVERY_INTERVAL_MS, signal)
    }
  }

  #decision(state: Decision['state'], branches: Transaction['records']): Uint8Array {
    const atMs = this.#context.runtime.clock.wallMs()
    return encodeDecision({ state, databases: [...this.#databases.keys()], branches, atMs })
  }
}

/** A function, so that the package can load this module with its first call. */
export const createJoinedDatabases = (
  ...args: ConstructorParameters<typeof JoinedDatabases>
): JoinedDatabases => new JoinedDatabases(...args)
