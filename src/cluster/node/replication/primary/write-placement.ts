import type { Comparison } from '../../../../ports/key-value/key-value-store.ts'
import {
  encodePlacement,
  type PrimaryPlacement,
  placementKey,
} from '../../../../ports/key-value/primary-settings.ts'
import type { Version } from '../../../../ports/key-value/version.ts'
import type { RowOperation } from '../../../wire/command/command.ts'
import { encodeInternalCommit } from '../../../wire/command/internal-commit.ts'
import type { Request } from '../../../wire/envelope/envelope.ts'
import type { Reply } from '../../group/requests/open-requests.ts'

/** The store must say so by then; what comes true later is seen in the map. */
const WRITE_MS_MAX = 2_000

export type SendRequest = (request: Request, timeoutMs: number, reply: Reply) => void

interface PlacementChange {
  readonly name: string
  readonly placement: PrimaryPlacement
  /** Of the row that is replaced. */
  readonly version: Version
  /** What has to hold, and changes, together with it. */
  readonly comparisons?: readonly Comparison[]
  readonly operations?: readonly RowOperation[]
}

/**
 * Replaces the place of a keyspace in the strong store if it is still as it was. `isWritten` false means that it is not, or that nobody
 * can tell yet.
 */
export function writePlacement(
  ask: SendRequest,
  { name, placement, version, comparisons = [], operations = [] }: PlacementChange,
  done: (isWritten: boolean) => void,
): void {
  const key = placementKey(name)
  const command = encodeInternalCommit({
    comparisons: [{ key, version }, ...comparisons],
    operations: [{ kind: 'put', key, value: encodePlacement(placement) }, ...operations],
  })
  ask({ kind: 'command', command }, WRITE_MS_MAX, (response) =>
    done(response.status === 'command' && response.result.kind === 'committed'),
  )
}
