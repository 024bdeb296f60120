import { valuesOf } from '../../../../protocols/quorum/merging.ts'
import type { ReplicaValue } from '../../../../protocols/quorum/replica-value.ts'

/** Returns the values that a read sees for a stored key: none, one, or several concurrent values (siblings). */
export function visibleValues(copy: ReplicaValue | undefined): readonly Uint8Array[] {
  if (copy?.value === undefined) return []
  return copy.type === undefined ? [copy.value] : valuesOf(copy.type, copy.value)
}
