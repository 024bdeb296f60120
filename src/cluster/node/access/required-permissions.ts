import { unreachable } from '../../../foundation/assert.ts'
import { prefixEnd, utf8 } from '../../../foundation/bytes.ts'
import { rangeOfSource } from '../../../ports/key-value/claim-rows.ts'
import { bytesOf } from '../../../protocols/partitions/split-rule.ts'
import { decodeSnapshotReadRequest } from '../../client/partitions/snapshot-read-request.ts'
import { decodeCommand } from '../../wire/command/codec.ts'
import type { ClaimCommand, Command, CommitCommand } from '../../wire/command/command.ts'
import type { KeyspaceRequest, Request } from '../../wire/envelope/envelope.ts'
import { decodeReservedOperation, type RemovalOperation } from '../../wire/envelope/reserved-operation.ts'
import type { RequiredPermission } from './permission.ts'
import {
  permissionsToCompare,
  permissionsToResolve,
  permissionsToWrite,
  provenTransaction,
} from './transaction-permissions.ts'

/** Sorts after every key. */
const END = new Uint8Array([0xff])

const MALFORMED: readonly RequiredPermission[] = [{ kind: 'administer', what: 'send a malformed request' }]

export function requiredPermissions(request: Request): readonly RequiredPermission[] {
  switch (request.kind) {
    case 'command':
      return permissionsForCommand(decodeCommand(request.command))
    case 'get':
      return [{ kind: 'read', key: request.key }]
    case 'get-many':
    case 'get-each':
      return request.keys.map((key) => ({ kind: 'read', key }))
    case 'range':
      return [{ kind: 'list', from: request.from, to: request.to ?? END }]
    case 'watch':
      return [{ kind: 'watch', from: request.from, to: request.to ?? END }]
    case 'end-range':
    case 'cursor':
    case 'status':
    case 'probe':
      return []
    case 'keyspace':
      return permissionsForOperation(request)
    case 'member':
      return [{ kind: 'operate', operation: 'members' }]
    case 'checksum-report':
    case 'replica':
    case 'backup':
      return [{ kind: 'administer', what: 'send requests that are reserved for nodes' }]
  }
}

function permissionsForOperation(request: KeyspaceRequest): readonly RequiredPermission[] {
  const operation = decodeReservedOperation(request)
  if (operation === undefined) return permissionsForAction(request)
  switch (operation.type) {
    case 'removal':
      return permissionsForRemoval(operation.keyspace, 'problem' in operation ? undefined : operation.action)
    case 'departure':
    case 'maintenance':
      return [{ kind: 'operate', operation: 'members' }]
    case 'survey':
    case 'latency':
      return [{ kind: 'operate', operation: 'view' }]
    case 'partition':
      // Like `where`, it reads a key, which is among those of the partition maps.
      return permissionsForAction(request)
    default:
      return unreachable(operation)
  }
}

function permissionsForAction(request: KeyspaceRequest): readonly RequiredPermission[] {
  if (request.action === 'resolve' || request.action === 'snapshot') {
    // These actions address a partition, so the request's keyspace name must be empty. A request with a name would be
    // routed to a leaderless keyspace instead.
    if (request.name !== '') return MALFORMED
    return request.action === 'resolve'
      ? permissionsToResolve(request.changes)
      : permissionsForSnapshotRead(request.changes)
  }
  const key = utf8(`${request.name}\0${request.key}`)
  if (request.action === 'update') return [{ kind: 'write', key }]
  if (request.action === 'where') return [{ kind: 'read', key }]
  if (request.action === 'distribution') return [{ kind: 'operate', operation: 'view' }]
  return [{ kind: 'operate', operation: 'keyspaces', what: `administer the keyspace ${request.name}` }]
}

/**
 * The permissions needed to clear or delete a keyspace. Clearing needs write access to its keys. Deleting also removes
 * its settings, which requires an operator's permission.
 */
function permissionsForRemoval(
  keyspace: string,
  action: RemovalOperation['action'] | undefined,
): readonly RequiredPermission[] {
  const key = utf8(`${keyspace}\0`)
  const write = { kind: 'write', key, to: prefixEnd(key) } as const
  if (action === 'check' || action === 'clear') return [write]
  return [write, { kind: 'operate', operation: 'keyspaces', what: `delete the keyspace ${keyspace}` }]
}

function permissionsForSnapshotRead(json: string): readonly RequiredPermission[] {
  const asked = decodeSnapshotReadRequest(json)
  if (asked === undefined) return MALFORMED
  const list = { kind: 'list', from: bytesOf(asked.from), to: bytesOf(asked.to) } as const
  // A request that pauses writes also needs read access. List access is not enough, because every user may list an
  // empty range, and even a pause of an empty range delays lease expiry in the whole partition.
  return asked.pauseMs === 0 ? [list] : [list, { kind: 'read', key: list.from }]
}

export function permissionsForCommand(command: Command): readonly RequiredPermission[] {
  switch (command.kind) {
    case 'open-session':
    case 'end-session':
    case 'grant-lease':
      return []
    case 'commit':
      return permissionsForCommit(command)
    case 'claim':
      return permissionsForClaim(command)
    case 'keep-leases':
      return command.leases.map((lease) => ({ kind: 'lease', lease }))
    case 'end-lease':
      return [{ kind: 'lease', lease: command.lease }]
    case 'set-format':
      return [{ kind: 'administer', what: 'migrate the store' }]
    default:
      return [{ kind: 'administer', what: 'write commands that are reserved for the leader' }]
  }
}

function permissionsForCommit({
  comparisons,
  ranges = [],
  operations,
}: CommitCommand): readonly RequiredPermission[] {
  const own = provenTransaction(comparisons)
  return [
    ...operations.flatMap((operation): readonly RequiredPermission[] => {
      const { key } = operation
      // An append writes a key that has the append's key as its prefix.
      const appended = operation.kind === 'append' && { to: prefixEnd(key), append: operation }
      return permissionsToWrite(operation, own) ?? [{ kind: 'write', key, ...appended }]
    }),
    ...permissionsForComparisons(comparisons),
    ...ranges.map(({ from, to = END }): RequiredPermission => ({ kind: 'list', from, to })),
  ]
}

/**
 * The permissions for a claim, which atomically moves rows from source ranges to destinations. It needs write access to
 * the whole of each source and destination, which includes the right to read the moved values.
 */
function permissionsForClaim({ selections, comparisons }: ClaimCommand): readonly RequiredPermission[] {
  const ranges = selections
    .flatMap(({ sources }) => sources)
    .flatMap((source) => [rangeOfSource(source), rangeOfSource({ ...source, prefix: source.into })])
  return [
    ...ranges.map(
      ({ from, to }): RequiredPermission =>
        to === undefined
          ? { kind: 'administer', what: 'claim a range that has no end' }
          : { kind: 'write', key: from, to },
    ),
    ...permissionsForComparisons(comparisons),
  ]
}

/** A commit's comparisons need read access, because their outcome reveals the version of each compared row. */
const permissionsForComparisons = (
  comparisons: CommitCommand['comparisons'],
): readonly RequiredPermission[] =>
  comparisons.flatMap(
    (one): readonly RequiredPermission[] => permissionsToCompare(one) ?? [{ kind: 'read', key: one.key }],
  )
