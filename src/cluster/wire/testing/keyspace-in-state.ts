import type { KeyspaceStatus } from '../node-status.ts'

/** The status of a split keyspace with three replicas, for tests of what displays it. */
export const keyspaceInState = (
  name: string,
  state: KeyspaceStatus['state'],
  other: Partial<KeyspaceStatus> = {},
): KeyspaceStatus => ({
  name,
  kind: 'split',
  state,
  replicas: { healthy: 3, 'under-replicated': 2, unavailable: 1 }[state],
  configured_replicas: 3,
  rebuild: null,
  survives_zone_loss: null,
  warning: state === 'healthy' ? null : `keyspace ${name} is ${state}`,
  serves: { writes: 'all', reads: 'all', eventual_reads: 'all' },
  ...other,
})
