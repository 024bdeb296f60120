/** The gRPC status codes that this engine distinguishes. */
export const grpc = {
  ok: 0,
  cancelled: 1,
  invalidArgument: 3,
  deadlineExceeded: 4,
  notFound: 5,
  permissionDenied: 7,
  resourceExhausted: 8,
  failedPrecondition: 9,
  outOfRange: 11,
  unimplemented: 12,
  unavailable: 14,
  unauthenticated: 16,
} as const

/** The result of one attempt of a gRPC call. */
export interface CallResult {
  readonly status: number
  /** The server's error message, or a description of the connection failure. */
  readonly message: string
  /** The response's protobuf message, without the gRPC length prefix. Meaningful only if `status` is OK. */
  readonly body: Uint8Array
  /** Whether the request never left this process, and so had no effect. */
  readonly wasNotSent: boolean
}

/** How to handle the result of an attempt. */
export type RetryDecision =
  | 'ok'
  /** The request certainly had no effect. Retry it on this or another etcd member. */
  | 'refused'
  /** The request had no effect because it was not authenticated. Log in, and retry it. */
  | 'log-in'
  /** The request may have taken effect. Retry it on another etcd member. */
  | 'unknown'
  /** The request had no effect, and a retry would fail too. */
  | 'final'

export function classifyResult({ status, message, wasNotSent }: CallResult): RetryDecision {
  if (status === grpc.ok) return 'ok'
  if (wasNotSent) return 'refused'
  // These errors call for a new login. etcd sends the two messages below when users have changed, or authentication was
  // enabled, since the last login.
  if (status === grpc.unauthenticated || /revision of auth store is old|user name is empty/.test(message))
    return 'log-in'
  // A proxy can send any status after it has forwarded the request, and so can gRPC if the response is too large.
  const isFromEtcd = /^(etcdserver|auth|mvcc|lease): |received message larger than max/.test(message)
  if (!isFromEtcd && status !== grpc.unimplemented) return 'unknown'
  if (status === grpc.resourceExhausted) return /too many requests/.test(message) ? 'refused' : 'final'
  // The member is a learner, or cannot serve this request yet, so a later attempt or another member may succeed. Match
  // the message, because the status is `unavailable` up to etcd 3.5 and `failed precondition` from 3.6.
  if (/not capable|not supported for learner/.test(message)) return 'refused'
  if (status === grpc.unavailable) {
    return /no leader|unhealthy cluster/.test(message) ? 'refused' : 'unknown'
  }
  if (
    status === grpc.invalidArgument ||
    status === grpc.notFound ||
    status === grpc.permissionDenied ||
    status === grpc.failedPrecondition ||
    status === grpc.outOfRange ||
    status === grpc.unimplemented
  ) {
    return 'final'
  }
  return 'unknown'
}
