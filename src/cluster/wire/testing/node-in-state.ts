import type { NodeStatus } from '../node-status.ts'
import { keyspaceInState } from './keyspace-in-state.ts'

/** The status of a healthy node with only the fields that most readers need, for tests of what displays it. */
export const nodeInState = (fields: object): NodeStatus =>
  ({
    members: [],
    unreachable: [],
    system_group: keyspaceInState('+system', 'healthy', { kind: 'system' }),
    maintenance: false,
    catching_up: [],
    ...fields,
  }) as unknown as NodeStatus
