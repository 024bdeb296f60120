import type { DureError } from '../../foundation/errors.ts'
import type { Permission } from '../../ports/access/permission.ts'

export type Rows = Pick<Permission, 'from' | 'to'>

export interface ReaderCheck {
  /** The error if the user's roles do not allow reading these rows. Absent for callers with full access. */
  readonly refusalToRead?: ((rows: Rows) => DureError | undefined) | undefined
}

/**
 * Throws `forbidden` unless the user may read the rows. A route calls this for application data that it does not get
 * from the user's own store, such as a sample in the timeline.
 */
export function requireReader({ refusalToRead }: ReaderCheck, sources: readonly Rows[]): void {
  for (const rows of sources) {
    const reason = refusalToRead?.(rows)
    if (reason !== undefined) throw reason
  }
}
