/**
 * `dure/crdt`: conflict-free replicated data types. Replicas change a value concurrently, without coordination, and converge when they merge.
 *
 * ```ts
 * import { Counter } from 'dure/crdt'
 * const likes = new Counter('phone')
 * likes.add(1)
 * likes.merge(fromLaptop)
 * ```
 */
export { AddWinsMap } from '../protocols/crdt/add-wins-map.ts'
export { AddWinsSet } from '../protocols/crdt/add-wins-set.ts'
export type { SeenState } from '../protocols/crdt/causal-context.ts'
export { Counter } from '../protocols/crdt/counter.ts'
export { GrowOnlySet } from '../protocols/crdt/grow-only-set.ts'
export { LastWriterRegister } from '../protocols/crdt/last-writer-register.ts'
export type { Mergeable, Part } from '../protocols/crdt/mergeable.ts'
export { MultiValueRegister } from '../protocols/crdt/multi-value-register.ts'
export type { ChangeState, Element, MergeableState, MergeableType } from '../protocols/crdt/state.ts'
