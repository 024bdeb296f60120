import { valuesOf } from '../../../../protocols/quorum/merging.ts'
import type { ReplicaValue } from '../../../../protocols/quorum/replica-value.ts'

/** The values that a reader sees of a replica: none, one, or several concurrent siblings. */
export function visibleValues(copy: ReplicaValue | undefined): readonly Uint8Array[] {
  if (copy?.value === undefined) return []
  return copy.type === undefined ? [copy.value] : valuesOf(copy.type, copy.value)
}
