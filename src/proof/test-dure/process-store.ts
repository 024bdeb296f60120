import { DureError } from '../../foundation/errors.ts'
import type { ClaimRequest, ClaimResult } from '../../ports/key-value/claim.ts'
import type { CountedRange, CountResult } from '../../ports/key-value/count.ts'
import type { Cursor } from '../../ports/key-value/cursor.ts'
import type * as Port from '../../ports/key-value/key-value-store.ts'
import type { Lease, LeaseOptions } from '../../ports/key-value/lease.ts'
import type { ReferenceLease } from '../../ports/key-value/reference/reference-lease.ts'
import type { ReferenceModel } from '../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../ports/key-value/reference/reference-store.ts'
import type { SqlCallOptions, SqlStaging } from '../../ports/key-value/sql-transaction.ts'
import type { Change, Watch } from '../../ports/key-value/watch.ts'
import { beginVirtualWait, markActive, type WaitKind } from './running-code.ts'
import type { SqlSession } from './sql/sql-session.ts'
import { SqlStore } from './sql/sql-store.ts'

/**
 * The keys that a request may change, with the kind of each operation. The keys of a `claim` request are not known in
 * advance, so a claim is listed as one put for each destination prefix, without a value.
 */
export type Write = readonly {
  readonly kind: Port.Operation['kind']
  readonly key: Uint8Array
  readonly value?: Uint8Array
}[]

/** The hooks that a crash test runs around one write. */
export interface Interception {
  /** Called before the write is applied. It may crash or pause the process. */
  readonly before?: () => void
  /** Called after the write was applied. Returns true to simulate that its response is lost. */
  readonly after: (hasChanged: boolean) => boolean
}

/** The process that a store belongs to. */
export interface StoreOwner {
  /**
   * Undefined while the process runs. If the process is paused or computes, a promise that resolves when it resumes; if the process
   * is dead, a promise that never resolves.
   */
  readonly stopped: Promise<void> | undefined
  /** Like `stopped`, but undefined while the process only computes. */
  readonly paused: Promise<void> | undefined
  /** Resolves when a request that is made now leaves the process, if that is later. */
  untilSent(): Promise<void> | undefined
  /** `statements` are those of the SQL transaction that the write commits, if it does. */
  readonly intercept: ((write: Write, statements?: readonly string[]) => Interception) | undefined
  /** A hook that is called for each store request. The crash test can kill the process from this hook. */
  readonly onRequest: (() => void) | undefined
  /** Called when a wait begins. The crash test can kill or pause the process from this hook. */
  readonly onWait: ((kind: WaitKind) => void) | undefined
}

/** The connection of one test process to the shared in-memory store. No response passes while the process is stopped, and no request while it is paused. */
export class ProcessStore implements Port.KeyValueStore {
  readonly guarantees: Port.KeyValueStore['guarantees']
  /** The leases that this process holds. They are kept alive without keep-alive timers while the process runs. */
  readonly leases = new Set<ReferenceLease>()
  readonly stage: SqlStaging['stage']
  readonly #store: ReferenceStore
  readonly #owner: StoreOwner

  constructor(model: ReferenceModel, owner: StoreOwner, session?: SqlSession) {
    const sql = session && new SqlStore(model, session)
    this.#store = sql ?? new ReferenceStore(model)
    this.#owner = owner
    this.guarantees = { ...this.#store.guarantees, engine: 'memory', ...(sql && { sqlTransactions: true }) }
    this.stage = sql && ((staged, options) => this.#call(() => sql.stage(staged, options)))
  }

  get(key: Uint8Array, options?: Port.ReadOptions): Promise<Port.Stored> {
    return this.#read(() => this.#store.get(key, options))
  }

  getMany(keys: readonly Uint8Array[], options?: Port.ReadOptions): Promise<readonly Port.Stored[]> {
    return this.#read(() => this.#store.getMany(keys, options))
  }

  async *range(range: Port.KeyRange, options?: Port.RangeOptions): AsyncGenerator<Port.StoredRow> {
    const rows = this.#store.range(range, options)
    for (
      let next = await this.#read(() => rows.next());
      !next.done;
      next = await this.#call(() => rows.next())
    )
      yield next.value
  }

  count(ranges: readonly CountedRange[], options?: Port.ReadOptions): Promise<CountResult> {
    return this.#read(() => this.#store.count(ranges, options))
  }

  cursor(options?: Port.CallOptions): Promise<Cursor> {
    return this.#call(() => this.#store.cursor(options))
  }

  put(key: Uint8Array, value: Uint8Array, options?: Port.PutOptions): Promise<Port.Written> {
    return this.#write(
      options,
      () => [{ kind: 'put', key }],
      () => this.#store.put(key, value, options),
      () => true,
    )
  }

  delete(key: Uint8Array, options?: Port.WriteOptions): Promise<Port.Deleted> {
    return this.#write(
      options,
      () => [{ kind: 'delete', key }],
      () => this.#store.delete(key, options),
      ({ existed }) => existed,
    )
  }

  commit(transaction: Port.Transaction, options?: Port.SessionOptions): Promise<Port.CommitResult> {
    return this.#write(
      options,
      () => transaction.operations,
      () => this.#store.commit(transaction, options),
      (result) =>
        result.committed &&
        transaction.operations.some(({ kind }, at) => kind !== 'delete' || result.existed[at]),
    )
  }

  claim(request: ClaimRequest, options?: Port.CallOptions): Promise<ClaimResult> {
    return this.#write(
      options,
      () =>
        request.selections.flatMap(({ sources }) =>
          sources.map(({ into }) => ({ kind: 'put', key: into }) as const),
        ),
      () => this.#store.claim(request, options),
      (result) => result.committed && result.selected.some(({ rows }) => rows.length > 0),
    )
  }

  watch(range: Port.KeyRange, options?: Port.WatchOptions): Watch {
    const watch = this.#store.watch(range, options)
    const owner = this.#owner
    return {
      ready: watch.ready,
      get cursor() {
        return watch.cursor
      },
      close: () => watch.close(),
      [Symbol.asyncDispose]: () => watch.close(),
      async *[Symbol.asyncIterator](): AsyncGenerator<Change> {
        let endWait = beginVirtualWait()
        try {
          for await (const change of watch) {
            endWait()
            while (owner.stopped !== undefined) await owner.stopped
            yield change
            endWait = beginVirtualWait()
          }
        } finally {
          endWait()
          while (owner.stopped !== undefined) await owner.stopped
        }
      },
    }
  }

  lease(options: LeaseOptions): Promise<Lease> {
    return this.#call(async () => {
      const lease = await this.#store.lease(options)
      lease.pin()
      if (this.#owner.stopped !== undefined) lease.unpin(false)
      this.leases.add(lease)
      lease.signal.addEventListener('abort', () => this.leases.delete(lease))
      return lease
    })
  }

  close(): Promise<void> {
    return this.#call(() => this.#store.close())
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  /** The hook runs after the read, so that a paused process continues with a stale value. */
  #read<Result>(request: () => Promise<Result>): Promise<Result> {
    const { onWait } = this.#owner
    return this.#call(onWait === undefined ? request : () => request().finally(() => onWait('read')))
  }

  async #write<Result>(
    options: SqlCallOptions | undefined,
    write: () => Write,
    apply: () => Promise<Result>,
    hasChanged: (result: Result) => boolean,
  ): Promise<Result> {
    const owner = this.#owner
    // A write with `tx` gets its faults at COMMIT.
    if (owner.intercept === undefined || options?.tx !== undefined) return this.#call(apply)
    while (owner.stopped !== undefined) await owner.stopped
    const { before, after } = owner.intercept(write())
    before?.()
    return this.#call(async () => {
      const result = await apply()
      if (!after(hasChanged(result))) return result
      throw new DureError(
        'timeout',
        'the response to this write was lost, so it may or may not have been applied',
        {
          outcome: 'unknown',
          retryable: true,
        },
      )
    })
  }

  /**
   * Runs a store request. While the process is paused or dead, the request and its response are held back. In a running
   * process the request starts synchronously, so that its arguments are validated and copied before the caller can
   * change them.
   */
  async #call<Result>(request: () => Promise<Result>): Promise<Result> {
    const owner = this.#owner
    const sending = owner.untilSent()
    if (sending !== undefined) await sending
    while (owner.paused !== undefined) await owner.paused
    markActive()
    owner.onRequest?.()
    try {
      return await request()
    } finally {
      while (owner.stopped !== undefined) await owner.stopped
    }
  }
}
