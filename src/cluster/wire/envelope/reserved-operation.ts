// The operations that travel as a `KeyspaceRequest` under a reserved name, such as `+removal`. Only this file knows
// which fields carry an operation's arguments. Nodes of the previous release depend on that layout.

import { unreachable } from '../../../foundation/assert.ts'
import type { SurveyRequest } from '../../../ports/cluster/replica-survey.ts'
import type { KeyspaceRemovalRequest } from '../../../ports/key-value/keyspace-removal.ts'
import type { KeyspaceRequest } from './envelope.ts'

export type ReservedOperation =
  | RemovalOperation
  | SurveyOperation
  | DepartureOperation
  | MaintenanceOperation
  | LatencyOperation
  | PartitionOperation

/**
 * Clears or deletes a keyspace; see `node/replication/removal/DESIGN.md`. A client sends `check`, `clear` or `delete`
 * to any node, which answers with a `KeyspaceRemovalStatus`. Nodes send `report` to each other to learn their progress.
 */
export type RemovalOperation = { readonly type: 'removal' } & (
  | Required<KeyspaceRemovalRequest>
  | { readonly keyspace: string; readonly action: 'report' }
)

/**
 * Asks what the members hold of a split keyspace, before a recovery. The first node forwards it to all others. Answered
 * by a list of `MemberReplicas`.
 */
export interface SurveyOperation extends SurveyRequest {
  readonly type: 'survey'
}

/**
 * Concerns a node that leaves the cluster. `drain` starts or continues the handover of its data and `undo` cancels it;
 * the leader answers both with a `Drain`. Any node answers `report` with the `Removal` of a node that was removed.
 */
export interface DepartureOperation {
  readonly type: 'departure'
  readonly action: 'drain' | 'undo' | 'report'
  readonly node: number
}

/** Turns maintenance mode, which suspends self-healing, on or off. Any node commits it, and answers with `{}`. */
export interface MaintenanceOperation {
  readonly type: 'maintenance'
  readonly isOn: boolean
}

/** Asks a peer for its own `LatencyReport`, to find members that are too slow to lead. It is never forwarded. */
export interface LatencyOperation {
  readonly type: 'latency'
}

/** Asks which nodes replicate a partition, and which one leads it. Answered like `where` for one of its keys. */
export interface PartitionOperation {
  readonly type: 'partition'
  readonly partition: number
}

/** An operation whose arguments cannot be read. It is authorized by its type, and then refused as `invalid`. */
export type MalformedOperation = { readonly problem: string } & (
  | { readonly type: 'removal'; readonly keyspace: string }
  | { readonly type: 'departure' }
  | { readonly type: 'maintenance' }
)

/** None of these is a valid keyspace name. */
const RESERVED_NAMES = {
  removal: '+removal',
  survey: '+survey',
  departure: '+departures',
  maintenance: '+maintenance',
  latency: '+latency',
  partition: '+partitions',
} as const satisfies Record<ReservedOperation['type'], string>

export function encodeReservedOperation(operation: ReservedOperation): KeyspaceRequest {
  const base = { kind: 'keyspace', name: RESERVED_NAMES[operation.type], key: '', changes: '' } as const
  switch (operation.type) {
    case 'removal': {
      const changes = operation.action === 'report' ? 'report' : `${operation.action} ${operation.version}`
      return { ...base, action: 'repair', key: operation.keyspace, changes }
    }
    case 'survey':
      return { ...base, action: 'distribution', key: operation.keyspace, changes: `${operation.version}` }
    case 'departure':
      return { ...base, action: 'repair', key: `${operation.node}`, changes: operation.action }
    case 'maintenance':
      return { ...base, action: 'repair', changes: operation.isOn ? 'on' : 'off' }
    case 'latency':
      return { ...base, action: 'distribution' }
    case 'partition':
      return { ...base, action: 'where', key: `${operation.partition}` }
    default:
      return unreachable(operation)
  }
}

/** Returns undefined for an ordinary request about a keyspace. */
export function decodeReservedOperation(
  request: KeyspaceRequest,
): ReservedOperation | MalformedOperation | undefined {
  const { action, name, key, changes } = request
  switch (name) {
    case RESERVED_NAMES.removal:
      return decodeRemoval(request)
    case RESERVED_NAMES.survey:
      return action === 'distribution'
        ? { type: 'survey', keyspace: key, version: Number(changes) }
        : undefined
    case RESERVED_NAMES.departure:
      return decodeDeparture(request)
    case RESERVED_NAMES.maintenance:
      if (changes === 'on' || changes === 'off') return { type: 'maintenance', isOn: changes === 'on' }
      return { type: 'maintenance', problem: 'maintenance mode must be on or off' }
    case RESERVED_NAMES.latency:
      return action === 'distribution' ? { type: 'latency' } : undefined
    case RESERVED_NAMES.partition:
      return action === 'where' ? { type: 'partition', partition: Number(key) } : undefined
    default:
      return undefined
  }
}

function decodeRemoval({ key: keyspace, changes }: KeyspaceRequest): RemovalOperation | MalformedOperation {
  const type = 'removal'
  const [action, version] = changes.split(' ')
  if (action === 'report') return { type, keyspace, action }
  if (action !== 'check' && action !== 'clear' && action !== 'delete')
    return { type, keyspace, problem: `unknown action ${action}: use check, clear or delete` }
  if (version === undefined) return { type, keyspace, problem: `the action ${action} needs a version` }
  return { type, keyspace, action, version: Number(version) }
}

function decodeDeparture({ key, changes: action }: KeyspaceRequest): DepartureOperation | MalformedOperation {
  if (/^[1-9]\d{0,4}$/.test(key) && (action === 'report' || action === 'drain' || action === 'undo'))
    return { type: 'departure', action, node: Number(key) }
  return {
    type: 'departure',
    problem: 'a request about a node removal needs a node id and one of the actions report, drain and undo',
  }
}
