import { mark } from '../../../foundation/marks.ts'
import type { Timer } from '../../../runtime/runtime.ts'
import { encodeCommand } from '../../wire/command/codec.ts'
import { ATTEMPT_MS_MAX } from '../attempt-timeout.ts'
import { Call, type CallDependencies, unexpected } from '../call.ts'
import { aliveUntil, leaseDoubtful, leaseExpired, type RenewedLease } from './renewed-lease.ts'

/** Maximum leases renewed by one keep-alive command, which limits the time that it occupies the state machine. */
const LEASES_MAX = 1_000
const ATTEMPT_MS_MIN = 50

/**
 * A batch of leases with the same TTL that are renewed by one command. Renewal is due after a third of the TTL, and is
 * retried until a response arrives or the leases expire. The timeouts allow at least two attempts before expiry.
 */
export class LeaseBatch {
  readonly #dependencies: CallDependencies
  readonly #ttlMs: number
  readonly #leases = new Set<RenewedLease>()
  readonly #onEmpty: () => void
  /** When the earliest lease is due for renewal. */
  #dueMs: number
  #isSending = false
  #next: Timer
  #end: Timer
  /** When the expiry timer `#end` fires. No lease in the batch expires before this time. */
  #endMs: number

  constructor(dependencies: CallDependencies, first: RenewedLease, onEmpty: () => void) {
    this.#dependencies = dependencies
    this.#ttlMs = first.ttlMs
    this.#onEmpty = onEmpty
    this.#leases.add(first)
    this.#dueMs = first.aliveUntilMs - (first.ttlMs * 2) / 3
    this.#next = dependencies.runtime.timer(this.#untilMs(this.#dueMs), () => this.#send())
    this.#endMs = first.aliveUntilMs
    this.#end = dependencies.runtime.timer(this.#untilMs(this.#endMs), () => this.#expire())
  }

  /** Adds the lease if it is due at about the same time as the batch. Returns whether it was added. */
  add(lease: RenewedLease): boolean {
    const dueMs = lease.aliveUntilMs - (lease.ttlMs * 2) / 3
    const isNear = Math.abs(dueMs - this.#dueMs) <= this.#ttlMs / 12
    if (!isNear || this.#isSending || this.#leases.size === 0 || this.#leases.size >= LEASES_MAX) return false
    this.#leases.add(lease)
    if (lease.aliveUntilMs < this.#endMs) this.#endAt(lease.aliveUntilMs)
    return true
  }

  remove(lease: RenewedLease): void {
    if (!this.#leases.delete(lease) || this.#leases.size > 0) return
    this.#next.cancel()
    this.#end.cancel()
    this.#onEmpty()
  }

  #send(): void {
    const { clock } = this.#dependencies.runtime
    const sentMs = clock.monotonicMs()
    const leases = [...this.#leases]
    this.#isSending = true
    const leftMs = Math.min(...leases.map(({ aliveUntilMs }) => aliveUntilMs)) - sentMs
    const { attemptTimeout, runtime } = this.#dependencies
    const attemptMs = attemptTimeout?.firstMs(runtime.clock.monotonicMs()) ?? ATTEMPT_MS_MAX
    const timeoutMs = Math.min(attemptMs, Math.max(ATTEMPT_MS_MIN, leftMs / 3))
    const call = new Call<readonly boolean[]>(this.#dependencies, timeoutMs, (_, kept) => {
      this.#isSending = false
      if (this.#leases.size === 0) return
      if (kept !== undefined) return this.#renewed(leases, kept, sentMs)
      if (this.#dependencies.isClosed) return
      // Retry shortly: another node may be able to respond.
      this.#next = this.#dependencies.runtime.timer(ATTEMPT_MS_MIN, () => this.#send())
    })
    call.send(
      () => ({
        kind: 'command',
        command: encodeCommand({ kind: 'keep-leases', logTimeMs: 0, leases: leases.map(({ id }) => id) }),
      }),
      (response) =>
        response.status === 'command' && response.result.kind === 'leases-kept'
          ? call.succeed(response.result.kept)
          : call.fail(unexpected(response)),
    )
  }

  #renewed(leases: readonly RenewedLease[], kept: readonly boolean[], sentMs: number): void {
    const aliveUntilMs = aliveUntil(sentMs, this.#ttlMs)
    for (const [i, lease] of leases.entries()) {
      if (kept[i]) lease.aliveUntilMs = aliveUntilMs
      else this.#lose(lease, true)
    }
    if (this.#leases.size === 0) return
    this.#dueMs = sentMs + this.#ttlMs / 3
    this.#next = this.#dependencies.runtime.timer(this.#untilMs(this.#dueMs), () => this.#send())
    this.#endAt(aliveUntilMs)
  }

  /** Reports as lost the leases that may have expired because no keep-alive was acknowledged in time. */
  #expire(): void {
    const nowMs = this.#dependencies.runtime.clock.monotonicMs()
    let nextMs = Number.POSITIVE_INFINITY
    for (const lease of [...this.#leases]) {
      if (lease.aliveUntilMs <= nowMs) this.#lose(lease, false)
      else nextMs = Math.min(nextMs, lease.aliveUntilMs)
    }
    if (this.#leases.size > 0) this.#endAt(nextMs)
  }

  #endAt(atMs: number): void {
    this.#end.cancel()
    this.#endMs = atMs
    this.#end = this.#dependencies.runtime.timer(this.#untilMs(atMs), () => this.#expire())
  }

  #lose(lease: RenewedLease, isGone: boolean): void {
    if (!this.#leases.has(lease)) return
    if (!isGone) mark('client/lease-lost-in-doubt')
    this.remove(lease)
    lease.lost(isGone ? leaseExpired(lease.id) : leaseDoubtful(lease.id, lease.ttlMs))
  }

  #untilMs(atMs: number): number {
    return Math.max(0, atMs - this.#dependencies.runtime.clock.monotonicMs())
  }
}
