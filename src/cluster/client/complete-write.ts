import { unreachable } from '../../foundation/assert.ts'
import { DureError } from '../../foundation/errors.ts'
import { mark } from '../../foundation/marks.ts'
import type { CommitResult } from '../../ports/key-value/key-value-store.ts'
import { limits } from '../../ports/key-value/limits.ts'
import type { CommandResult } from '../wire/command/command.ts'
import type { Call } from './call.ts'
import { leaseExpired } from './lease/renewed-lease.ts'
import { keyLockedError } from './partitions/locked-key.ts'

export type CommittedResult = Extract<CommandResult, { kind: 'committed' }>

/**
 * Completes a write call with the state machine's result. The result is final even if the outcome of earlier attempts
 * was unknown, because all attempts are the same deduplicated write.
 */
export function completeWrite(call: Call<CommitResult>, result: CommandResult): void {
  switch (result.kind) {
    case 'committed':
      if (call.isUnknown) mark('client/unknown-settled-by-retry')
      return call.succeed(committed(result))
    case 'comparison-failed':
      return call.succeed({ committed: false, found: result.found })
    default:
      return completeRefusedWrite(call, result)
  }
}

const committed = ({ version, existed, numbers }: CommittedResult): CommitResult => ({
  committed: true,
  version,
  existed,
  ...(numbers && { numbers }),
})

/** Fails a write call if the state machine refused the write, or returned an unexpected kind of result. */
export function completeRefusedWrite(
  call: Pick<Call<unknown>, 'fail' | 'isUnknown'>,
  result: CommandResult,
): void {
  switch (result.kind) {
    case 'session-expired':
      return call.fail(sessionExpired())
    case 'lease-gone':
      return call.fail(leaseExpired(result.lease))
    case 'lease-full':
      return call.fail(
        new DureError(
          'invalid',
          `the put would exceed the limit of the lease ${result.lease}, which has ${limits.leaseKeysMax} keys: a lease holds at most ${limits.leaseKeysMax}; delete some of its keys, or use another lease`,
        ),
      )
    case 'too-many-leases':
      return call.fail(
        new DureError(
          'overloaded',
          'the cluster has reached its maximum number of leases: release unused leases, or wait until some expire',
          { retryable: true, retryAfterMs: 1_000 },
        ),
      )
    case 'token-reused':
      return call.fail(
        new DureError(
          'invalid',
          'this idempotency key was used for another request within the last hour: choose a new key for a new request',
        ),
      )
    case 'overloaded':
      return call.fail(
        new DureError(
          'overloaded',
          'the cluster has reached its maximum number of stored responses for retries: slow down',
          {
            retryable: true,
            outcome: call.isUnknown ? 'unknown' : 'failed',
            retryAfterMs: 1_000,
          },
        ),
      )
    case 'key-held':
      return call.fail(keyLockedError(result.key))
    case 'elsewhere':
      return call.fail(new DureError('unsupported', result.message))
    case 'invalid':
      return call.fail(new DureError('invalid', result.message))
    case 'committed':
    case 'comparison-failed':
    case 'claimed':
    case 'claim-applied':
    case 'session-opened':
    case 'lease-granted':
    case 'leases-kept':
    case 'lease-ended':
    case 'session-ended':
    case 'time-advanced':
      return call.fail(
        new DureError(
          'protocol',
          `unexpected result '${result.kind}' of this command: check that the client and the nodes run compatible versions of Dure`,
          {
            outcome: 'unknown',
          },
        ),
      )
    default:
      return unreachable(result)
  }
}

export const sessionExpired = (): DureError =>
  new DureError(
    'session-expired',
    'the record of this write is gone, so it is unknown whether an earlier attempt was applied: read to find out',
    { outcome: 'unknown' },
  )
