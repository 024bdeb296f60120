import { DureError } from '../../foundation/errors.ts'
import type {
  CallOptions,
  Comparison,
  KeyValueStore,
  Operation,
} from '../../ports/key-value/key-value-store.ts'
import type { Version } from '../../ports/key-value/version.ts'
import type { BlockContext } from '../core/block-context.ts'
import { type Claim, claimOf } from '../core/claim/claim.ts'
import { hasCode } from '../core/classify-error.ts'
import { checkLockName } from './lock-name.ts'
import {
  decodeWaiter,
  encodeWaiter,
  queueRange,
  type Waiter,
  type WaiterRecord,
  waiterKey,
} from './waiter.ts'

/** Identifies one acquisition of a lock. */
export interface RemoteLock {
  readonly name: string
  readonly token: number
}

/**
 * Manages locks held by remote callers, such as clients of the HTTP API. The holder's row has a TTL instead of a lease,
 * so any Dure process can renew or release it. The row's version changes with each renewal and cannot serve as the
 * fencing token, so the token is stored in the row's value.
 */
export class RemoteHolders {
  readonly #context: BlockContext
  readonly #store: KeyValueStore

  constructor(context: BlockContext) {
    this.#context = context
    this.#store = context.store
  }

  /**
   * Moves a holder's row from the lease of this process to a TTL. Returns false if the lock was already lost. The key
   * must stay the same, because the next waiter acquires the lock when that key is deleted.
   */
  async detach(
    row: Comparison,
    holder: Pick<WaiterRecord, 'permits' | 'owner' | 'by'> & { readonly leaseMs: number },
    options: CallOptions,
  ): Promise<boolean> {
    const since = this.#context.runtime.clock.wallMs()
    const value = encodeWaiter({ state: 'holds', ...holder, since, token: row.version })
    const operations = [{ kind: 'put', key: row.key, value, ttlMs: holder.leaseMs }] as const
    return (await this.#store.commit({ comparisons: [row], operations }, options)).committed
  }

  /**
   * Renews a remote holder's lock for `leaseMs`, which defaults to the previous duration. Returns the duration used.
   * Throws `lease-lost` if the lock is no longer held.
   */
  async heartbeat(lock: RemoteLock, leaseMs: number | undefined, options: CallOptions): Promise<number> {
    const holder = await this.#change(lock, options, ({ name: _name, key, version: _version, ...record }) => {
      const ttlMs = leaseMs ?? record.leaseMs
      return { kind: 'put', key, value: encodeWaiter({ ...record, leaseMs: ttlMs }), ttlMs }
    })
    return leaseMs ?? holder.leaseMs!
  }

  /** Releases a remote holder's lock. Throws `lease-lost` if the lock is not held with this fencing token. */
  async release(lock: RemoteLock, options: CallOptions): Promise<void> {
    await this.#change(lock, options, ({ key }) => ({ kind: 'delete', key }))
  }

  /**
   * Calls `commit` with one claim per remote lock, to pass as the `holding` option of a write. A concurrent heartbeat
   * invalidates those claims, in which case `commit` is called again with new ones. Throws `lease-lost` if a lock is
   * not held.
   */
  async holding<Result>(
    locks: readonly RemoteLock[],
    commit: (claims: readonly Claim[]) => Promise<Result>,
    options: CallOptions,
  ): Promise<Result> {
    const findAll = () => Promise.all(locks.map((lock) => this.#find(lock, options)))
    const { signal } = new AbortController()
    // For a lock that is no longer held, return a claim that makes any new write fail, instead of throwing. `commit`
    // must still run: it may be an idempotent retry of a write that succeeded while the lock was held.
    const claimFor = ({ name, token }: RemoteLock, holder: Waiter | undefined): Claim => {
      const { key, version } = holder ?? { key: waiterKey('+lock', name, ''), version: token as Version }
      return claimOf(this.#store, [{ key, version }], signal)
    }
    for (let holders = await findAll(); ;) {
      try {
        return await commit(locks.map((lock, index) => claimFor(lock, holders[index])))
      } catch (error) {
        if (!hasCode(error, 'lease-lost') || (error as DureError).outcome !== 'failed') throw error
        const before = holders
        holders = await findAll()
        if (holders.includes(undefined)) throw notHeldError(locks[holders.indexOf(undefined)]!)
        if (holders.every((holder, index) => holder?.version === before[index]?.version)) throw error
      }
    }
  }

  /**
   * Updates or deletes the holder's row with a compare-and-set, and reads it again if it has expired or another request
   * has changed it. Throws `lease-lost` if the lock is not held.
   */
  async #change(
    lock: RemoteLock,
    options: CallOptions,
    operationFor: (holder: Waiter) => Operation,
  ): Promise<Waiter> {
    for (;;) {
      const holder = await this.#find(lock, options)
      if (holder === undefined) throw notHeldError(lock)
      const comparisons = [{ key: holder.key, version: holder.version }]
      const result = await this.#store.commit({ comparisons, operations: [operationFor(holder)] }, options)
      if (result.committed) return holder
    }
  }

  async #find({ name, token }: RemoteLock, options: CallOptions): Promise<Waiter | undefined> {
    checkLockName('lock', name)
    for await (const row of this.#store.range(queueRange('+lock', name), options)) {
      const waiter = decodeWaiter(row)
      if (waiter.token === token) return waiter
    }
    return undefined
  }
}

const notHeldError = ({ name, token }: RemoteLock): DureError =>
  new DureError(
    'lease-lost',
    `the lock "${name}" is not held with the token ${token}: it was released, or its lease expired. Another caller may hold it now, so stop the work and acquire it again`,
  )
