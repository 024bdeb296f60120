import type { ReplicaRequest } from '../../../wire/envelope/envelope.ts'

/** Builds a request to a replica on another node, with empty defaults for the fields that the action does not use. */
export const replicaRequest = (
  action: ReplicaRequest['action'],
  rows: ReplicaRequest['rows'],
  range: Partial<Pick<ReplicaRequest, 'from' | 'to' | 'isReverse' | 'limit'>> = {},
): ReplicaRequest => ({
  kind: 'replica',
  action,
  rows,
  from: new Uint8Array(0),
  to: undefined,
  isReverse: false,
  limit: 0,
  ...range,
})
