import type { Call } from '../../core/call.ts'
import type { Rpc } from '../rpc.ts'
import { type Grant, grantLease } from './lease-grants.ts'
import type { KeptLease, LeaseKeeper } from './lease-keeper.ts'

/**
 * Values with the same TTL share one etcd lease if they are written within a short period. This is the length of that
 * period, as a fraction of the TTL.
 */
const SHARED_PART = 1 / 16
const SHARED_MS_MIN = 250
/** The maximum number of cached etcd leases. One lease is cached for each distinct TTL that puts use. */
const LEASES_MAX = 256

/** A lease that implements the TTL of values. */
export interface TtlLease extends Grant {
  /** The time until which new puts may use this lease. A put that reaches etcd by then is kept for its full TTL. */
  readonly shareUntilMs: number
}

/**
 * Provides the etcd leases that implement the `ttlMs` option of puts. Puts with the same TTL share a lease, which lives
 * slightly longer than the TTL so that the last value does not expire early. If a put takes longer than expected, the
 * lease is renewed before the put is acknowledged.
 */
export class TtlLeases {
  readonly #rpc: Rpc
  readonly #keeper: LeaseKeeper
  readonly #leases = new Map<number, Promise<TtlLease>>()
  readonly #renewing = new Map<number, { readonly kept: KeptLease; users: number }>()

  constructor(rpc: Rpc, keeper: LeaseKeeper) {
    this.#rpc = rpc
    this.#keeper = keeper
  }

  async lease(call: Call, ttlMs: number): Promise<TtlLease> {
    const shared = this.#leases.get(ttlMs)
    if (shared !== undefined) {
      const granted = await call.waitForShared(shared)
      if (granted === undefined) throw call.timeoutError()
      if ('value' in granted && performance.now() < granted.value.shareUntilMs) return granted.value
      if (this.#leases.get(ttlMs) !== shared) return this.lease(call, ttlMs)
    }
    const granting = this.#grant(call, ttlMs)
    this.#leases.set(ttlMs, granting)
    // Remove a failed grant from the cache. Its error is not lost, because every caller awaits the same promise.
    granting.catch(() => this.forget(ttlMs, granting))
    if (this.#leases.size > LEASES_MAX) this.#leases.delete(this.#leases.keys().next().value!)
    return granting
  }

  /** Discards a lease that is gone, so that the next put is granted a new one. */
  forget(ttlMs: number, lease?: Promise<TtlLease>): void {
    if (lease === undefined || this.#leases.get(ttlMs) === lease) this.#leases.delete(ttlMs)
  }

  /**
   * Call this after a put, to ensure that the value lives for its full TTL. If the put finished after `shareUntilMs`,
   * the shared lease has too little time left and is renewed. Resolves to false if that renewal fails; the value may
   * then expire early.
   */
  async confirm(call: Call, lease: TtlLease): Promise<boolean> {
    if (performance.now() <= lease.shareUntilMs) return true
    const renewing = this.#renewing.get(lease.id) ?? { kept: this.#keeper.keep(lease, () => {}), users: 0 }
    this.#renewing.set(lease.id, renewing)
    renewing.users++
    try {
      const renewed = await call.waitForShared(renewing.kept.renew())
      return renewed !== undefined && 'value' in renewed && renewed.value
    } finally {
      if (--renewing.users === 0) {
        renewing.kept.stop()
        this.#renewing.delete(lease.id)
      }
    }
  }

  async #grant(call: Call, ttlMs: number): Promise<TtlLease> {
    const shareMs = Math.max(SHARED_MS_MIN, ttlMs * SHARED_PART)
    const grant = await grantLease(this.#rpc, call, ttlMs + shareMs)
    return { ...grant, shareUntilMs: grant.sentAtMs + grant.ttlMs - ttlMs }
  }
}
