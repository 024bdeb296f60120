import {
  encodePlacement,
  type PrimaryPlacement,
  placementKey,
} from '../../../../ports/cluster/primary-settings.ts'
import type { Comparison } from '../../../../ports/key-value/key-value-store.ts'
import type { Version } from '../../../../ports/key-value/version.ts'
import type { RowOperation } from '../../../wire/command/command.ts'
import { encodeInternalCommit } from '../../../wire/command/internal-commit.ts'
import type { Request } from '../../../wire/envelope/envelope.ts'
import type { Reply } from '../../routing/open-requests.ts'

/**
 * Timeout for writing a keyspace's placement row. If the write commits after the timeout, the node sees the new row
 * when it applies the system group's log.
 */
const WRITE_MS_MAX = 2_000

export type SendRequest = (request: Request, timeoutMs: number, reply: Reply) => void

interface PlacementChange {
  readonly name: string
  readonly placement: PrimaryPlacement
  /** The version of the row to replace. */
  readonly version: Version
  /** Further comparisons and operations of the same commit. */
  readonly comparisons?: readonly Comparison[]
  readonly operations?: readonly RowOperation[]
}

/**
 * Replaces a keyspace's placement in the system group if it is unchanged. `isWritten` is false if it had changed, or
 * the outcome is unknown.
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

const EXTRA_TIMEOUT_MS_MAX = 10_000

/**
 * Extends each timeout by the duration of the previous request, or by the local disk's delay if that is longer. A commit
 * also waits for the disks of other nodes, and a claim that commits after its timeout elects no primary.
 */
export function withAdaptiveTimeout(
  ask: SendRequest,
  clock: { monotonicMs(): number },
  diskDelayMs: () => number,
): SendRequest {
  let previousMs = 0
  return (request, timeoutMs, reply) => {
    const startMs = clock.monotonicMs()
    ask(request, timeoutMs + Math.max(previousMs, diskDelayMs()), (response) => {
      previousMs = Math.min(Math.floor(clock.monotonicMs() - startMs), EXTRA_TIMEOUT_MS_MAX)
      reply(response)
    })
  }
}
