/**
 * `dure/placement`: maps ids to nodes, for example by consistent hashing, for your own databases, caches or workers. It needs no store.
 *
 * ```ts
 * import { ring } from 'dure/placement'
 * const shards = ring(['db-1', 'db-2', 'db-3'])
 * shards.nodeFor('user-7')
 * ```
 */
export { type HashRingOptions, hashRing } from '../protocols/placement/hash-ring.ts'
export type { RingNode } from '../protocols/placement/nodes.ts'
export type { PlacedId } from '../protocols/placement/placement.ts'
export { type Move, type Ring, ring } from '../protocols/placement/ring.ts'
