import { valuesOf } from '../../../../protocols/quorum/merging.ts'
import type { ReplicaValue } from '../../../../protocols/quorum/replica-value.ts'

/** What a reader is shown of a copy: no value, one, or several that were written without knowing of each other. */
export function visibleValues(copy: ReplicaValue | undefined): readonly Uint8Array[] {
  if (copy?.value === undefined) return []
  return copy.type === undefined ? [copy.value] : valuesOf(copy.type, copy.value)
}
