import { type CallResult, grpc } from '../connection/grpc-status.ts'
import type { WatchResponse } from '../wire/watch-messages.ts'

const STATUSES = [
  ['invalid auth token', grpc.unauthenticated],
  ['revision of auth store is old', grpc.invalidArgument],
  ['user name is empty', grpc.invalidArgument],
  ['permission denied', grpc.permissionDenied],
] as const

/**
 * Converts a watch refusal, which arrives as a message on a stream that stays open, to the result of a failed
 * call. Returns undefined for any other response.
 */
export function rejectionOf({ canceled, cancelReason }: WatchResponse): CallResult | undefined {
  if (!canceled) return undefined
  const found = STATUSES.find(([words]) => cancelReason.includes(words))
  if (found === undefined) return undefined
  const message = cancelReason.replace(/^rpc error: code = \w+ desc = /, '')
  return { status: found[1], message, body: new Uint8Array(0), wasNotSent: false }
}
