import { DureError } from '../../foundation/errors.ts'
import type { ClaimRequest, ClaimResult } from '../../ports/key-value/claim.ts'
import type { Call } from './call.ts'
import { completeRefusedWrite } from './complete-write.ts'
import type { SessionWrite } from './session-writes.ts'

/**
 * Wraps a claim (a request that atomically selects rows and moves them, as a worker does to claim jobs) as a write in
 * the client's session, so that it is applied at most once and in order with the client's commits.
 */
export function claimWrite(call: Call<ClaimResult>, request: ClaimRequest): SessionWrite {
  const { comparisons = [], selections, label, skipMarker } = request
  return {
    command: ({ session, sequence, lowWater }) => ({
      kind: 'claim',
      logTimeMs: 0,
      session,
      sequence,
      lowWater,
      comparisons,
      selections,
      label,
      skipMarker,
    }),
    completeWrite: (result) => {
      if (result.kind === 'claimed')
        return call.succeed({ committed: true, version: result.version, selected: result.selected })
      if (result.kind === 'comparison-failed') return call.succeed({ committed: false, found: result.found })
      if (result.kind !== 'claim-applied') return completeRefusedWrite(call, result)
      const message =
        'the claim was applied, but its response was lost and the cluster no longer has it: read the destination ranges to find the rows with its label'
      call.fail(new DureError('unavailable', message, { outcome: 'unknown' }))
    },
  }
}
