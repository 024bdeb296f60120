import type { Lease } from './lease.ts'

export const keepAliveAge: unique symbol = Symbol('keepAliveAge')

/** A lease that its engine renews. This is not part of the public `Lease`. */
export interface KeptAlive {
  /** The milliseconds since the latest acknowledged keep-alive was sent. */
  [keepAliveAge](): number
}

/** Zero for a lease that does not report it. */
export const keepAliveAgeMs = (lease: Lease & Partial<KeptAlive>): number => lease[keepAliveAge]?.() ?? 0
