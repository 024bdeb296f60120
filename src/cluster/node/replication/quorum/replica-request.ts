import type { ReplicaRequest } from '../../../wire/envelope/envelope.ts'

/** A request to another node. Unused fields are left empty. */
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
