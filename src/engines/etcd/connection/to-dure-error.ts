import { DureError, type Outcome } from '../../../foundation/errors.ts'
import { markCommitTooLarge } from '../../../ports/key-value/limits.ts'
import { type CallResult, grpc } from './grpc-status.ts'

export const SPACE_ADVICE =
  'free space with etcdctl compact and etcdctl defrag, or raise --quota-backend-bytes'
export const FULL_ADVICE = `${SPACE_ADVICE}, and then clear its NOSPACE alarm with etcdctl alarm disarm`

/** Translates an etcd error to a `DureError`. `outcome` says whether an attempt of the call may have taken effect. */
export function toDureError({ status, message }: CallResult, outcome: Outcome = 'failed'): DureError {
  const say = (code: DureError['code'], advice: string, retryable = false): DureError =>
    new DureError(code, `etcd answered "${message}": ${advice}`, { outcome, retryable })

  if (/too many requests/.test(message))
    return say('overloaded', 'too many requests are in flight; slow down', true)
  if (/database space exceeded/.test(message))
    return say('disk', `its storage quota is exhausted; ${FULL_ADVICE}`)
  if (/too many operations/.test(message)) {
    return markCommitTooLarge(
      say('unsupported', 'split the commit, or raise its --max-txn-ops (128 by default)'),
    )
  }
  if (/request is too large|larger than max/.test(message)) {
    return markCommitTooLarge(
      say('unsupported', 'split the commit, or raise its --max-request-bytes (1.5 MiB by default)'),
    )
  }
  if (/not supported for learner/.test(message)) {
    return say('unavailable', 'list only voting members in endpoints, or promote this one', true)
  }
  if (/not capable/.test(message)) return say('unavailable', 'it is being upgraded; try again', true)
  if (/lease not found/.test(message)) return say('lease-lost', 'the lease expired or was released')
  if (/has been compacted/.test(message))
    return say('snapshot-expired', 'the requested revision was compacted; restart the read')
  if (status === grpc.permissionDenied) {
    return say('invalid', 'give the role of this user read and write permission for the keyPrefix')
  }
  if (
    /authentication failed|user name|auth token|auth store/.test(message) ||
    status === grpc.unauthenticated
  ) {
    return say('invalid', 'check username and password, or the client certificate')
  }
  if (status === grpc.unavailable || status === grpc.deadlineExceeded || status === grpc.cancelled) {
    return say('unavailable', 'try again', true)
  }
  if (status === grpc.unimplemented) return say('unsupported', 'etcd 3.4 or later is needed')
  return say('protocol', `gRPC status ${status} was not expected here`)
}
