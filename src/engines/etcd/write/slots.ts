import { DureError } from '../../../foundation/errors.ts'
import { Queue } from '../../../foundation/queue.ts'
import { Call } from '../../core/call.ts'
import type { Keys } from '../keys.ts'
import { grantLease, hexOf, revokeLease } from '../lease/lease-grants.ts'
import type { KeptLease, LeaseKeeper } from '../lease/lease-keeper.ts'
import type { Rpc } from '../rpc.ts'
import { type Compare, encodeTransaction, type RequestOperation } from '../wire/key-value-messages.ts'

/** How long a store may be disconnected before etcd forgets which of its writes were applied. */
const SESSION_TTL_MS = 60_000
/** The number of slots created at first. Each allows one write in flight. */
const INITIAL_SLOTS = 16
const SLOTS_ADDED = 64
const SLOTS_MAX = 1_024
const OPEN_TIMEOUT_MS = 5_000
const RETRY_DELAY_MS = 20

/**
 * A deduplication slot, used by one write at a time. Its key holds the number of the last write through it,
 * and a write applies only if its own number is higher. So a write is applied at most once, and not at all if
 * it arrives after the slot was reused or its session expired.
 */
export interface Slot {
  readonly session: Session
  readonly key: Uint8Array
  /** The number of the write that holds the slot, which is higher than all earlier numbers in the session. */
  number: Uint8Array
}

/** The slots of one store, which share one etcd lease. */
interface Session {
  readonly name: string
  readonly lease: number
  readonly kept: KeptLease
  readonly free: Slot[]
  slots: number
  isLost: boolean
}

export const isFree = ({ key, number }: Slot): Compare => ({ target: 'value', key, less: number })

export const take = ({ key, number, session }: Slot): RequestOperation => ({
  kind: 'put',
  key,
  value: number,
  lease: session.lease,
})

/**
 * Fences off a write, so that no delayed attempt can apply it. The value sorts between the write's number and
 * the next one, so that a retry after a lost response does not mistake it for the write.
 */
export const fenceOff = (slot: Slot): RequestOperation =>
  take({ ...slot, number: Buffer.concat([slot.number, Buffer.of(1)]) })

/** The slots of one store. They are created on the first write, and more are added as concurrency grows. */
export class Slots {
  readonly #rpc: Rpc
  readonly #keys: Keys
  readonly #keeper: LeaseKeeper
  readonly #waiters = new Queue<(slot: Slot | DureError) => void>()
  #session: Session | undefined
  #growing: Promise<void> | undefined
  /** The current or most recent call that creates slots. */
  #growth: Call | undefined
  #lastNumber = 0

  constructor(rpc: Rpc, keys: Keys, keeper: LeaseKeeper) {
    this.#rpc = rpc
    this.#keys = keys
    this.#keeper = keeper
  }

  async take(call: Call): Promise<Slot> {
    for (;;) {
      const slot = this.#session?.isLost === false ? this.#session.free.pop() : undefined
      if (slot !== undefined) {
        slot.number = this.#nextNumber()
        return slot
      }
      this.#grow()
      const given = await call.wait<Slot | DureError>(call.remainingMs, (resolve) => {
        let isGone = false
        this.#waiters.push((slot) => {
          if (!isGone) return resolve(slot)
          if (!(slot instanceof DureError)) this.release(slot)
        })
        return () => (isGone = true)
      })
      if (given === undefined) {
        const slots = this.#session?.slots ?? 0
        call.problem =
          slots > 0
            ? `it was queued behind ${slots} writes that have no response yet`
            : (this.#growth?.problem ?? call.problem)
        throw call.timeoutError()
      }
      if (given instanceof DureError) {
        call.problem = given.message
        if (!given.retryable || call.remainingMs <= RETRY_DELAY_MS) {
          throw call.error(given.code, given.message, { retryable: given.retryable, cause: given })
        }
        await call.pause(RETRY_DELAY_MS)
        continue
      }
      if (given.session.isLost) continue
      given.number = this.#nextNumber()
      return given
    }
  }

  release(slot: Slot): void {
    if (slot.session.isLost) return
    const waiting = this.#waiters.shift()
    if (waiting === undefined) slot.session.free.push(slot)
    else waiting(slot)
  }

  /** Called when etcd no longer has the session's slots. Its writes in flight can no longer be applied. */
  lost(session: Session): void {
    if (session.isLost) return
    session.isLost = true
    session.kept.stop()
    if (this.#session === session) this.#session = undefined
    if (this.#waiters.size > 0) this.#grow()
  }

  /** Removes the slots from etcd, if it responds. */
  async close(call: Call): Promise<void> {
    const session = this.#session
    if (session === undefined) return
    this.lost(session)
    await revokeLease(this.#rpc, call, session.lease)
  }

  #nextNumber(): Uint8Array {
    const number = Buffer.alloc(8)
    number.writeUIntBE(++this.#lastNumber, 2, 6)
    return number
  }

  #grow(): void {
    if (this.#growing !== undefined || (this.#session?.slots ?? 0) >= SLOTS_MAX) return
    this.#growing = this.#addSlots().then(
      () => {
        this.#growing = undefined
        if (this.#waiters.size > 0) this.#grow()
      },
      (error: unknown) => {
        this.#growing = undefined
        // The waiting writes can use the existing slots as those are released.
        if (this.#session !== undefined && this.#session.slots > 0) return
        const told = error instanceof DureError ? error : new DureError('unavailable', String(error))
        // None of the waiting writes has been sent.
        for (let size = this.#waiters.size; size > 0; size--) this.#waiters.shift()!(told)
      },
    )
  }

  async #addSlots(): Promise<void> {
    const call = new Call(OPEN_TIMEOUT_MS)
    this.#growth = call
    this.#session ??= await this.#open(call)
    const session = this.#session
    const count = session.slots === 0 ? INITIAL_SLOTS : SLOTS_ADDED
    const added = Array.from({ length: count }, (_, i) => ({
      session,
      key: this.#keys.slot(session.name, session.slots + i),
      number: new Uint8Array(8),
    }))
    // Create the slots only once: a delayed attempt must not reset the numbers that writes have stored since.
    const compares: Compare[] = [{ target: 'mod-revision', key: added[0]!.key, equals: 0 }]
    const message = encodeTransaction({ compares, success: added.map(take), failure: [] })
    try {
      await this.#rpc.request(call, '/etcdserverpb.KV/Txn', message)
    } catch (error) {
      if (!(error instanceof DureError) || error.code !== 'lease-lost') throw error
      // The session has ended, so the waiting writes get slots of the next one.
      return this.lost(session)
    }
    session.slots += count
    for (const slot of added) this.release(slot)
  }

  async #open(call: Call): Promise<Session> {
    const grant = await grantLease(this.#rpc, call, SESSION_TTL_MS)
    const kept = this.#keeper.keep(grant, () => this.lost(session))
    const session: Session = {
      ...{ name: hexOf(grant.id), lease: grant.id, kept },
      ...{ free: [], slots: 0, isLost: false },
    }
    return session
  }
}
