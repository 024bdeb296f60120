import { text } from '../../../../foundation/bytes.ts'
import type { GroupId } from '../../../../foundation/ids.ts'
import { keyspaceOfSettings } from '../../../../ports/cluster/keyspace-settings.ts'
import { describeRemoval } from '../../../../ports/key-value/keyspace-removal.ts'
import { groupsOfMap } from '../../../../protocols/partitions/deleted-partitions.ts'
import {
  decodeIntent,
  decodeRecord,
  isRecordKey,
  keyOfIntent,
} from '../../../../protocols/partitions/intent.ts'
import { errorResponse } from '../../../client/error-response.ts'
import { wellFormed } from '../../../client/partitions/resolve-request.ts'
import { decodeCommand } from '../../../wire/command/codec.ts'
import type { CommandOperation } from '../../../wire/command/command.ts'
import type { ErrorResponse, Request } from '../../../wire/envelope/envelope.ts'
import type { Keyspaces } from '../../state-machine/catalog/keyspaces.ts'
import { partitionDeleted } from '../../watch/watch-errors.ts'

/** The response to a request that must wait for the removal of a keyspace. Undefined for any other request. */
export function removalRefusal(
  keyspaces: Keyspaces,
  to: GroupId,
  request: Request,
): ErrorResponse | undefined {
  const { removals } = keyspaces
  if (removals.size === 0) return undefined
  // Refuse requests to a deleted partition explicitly, because it may keep running here until all members know of the
  // deletion.
  if (keyspaces.isDeletedPartition(to)) return partitionDeleted(to)
  const name =
    to === 0
      ? keyspacesIn(request).find((found) => removals.has(found))
      : [...removals.keys()].find((found) => decidesIn(keyspaces, found, to, request))
  if (name === undefined) return undefined
  const message = describeRemoval(name, removals.get(name)!)
  // Respond with `unsupported`, because `unavailable` would make the requesting node conclude that this node is down.
  if (request.kind === 'replica') return errorResponse('unsupported', message)
  return errorResponse('unavailable', message, { retryable: true, retryAfterMs: 100 })
}

const nameOf = (key: Uint8Array): string => text(key.subarray(0, Math.max(0, key.indexOf(0))))

function operationsOf(request: Request): readonly CommandOperation[] {
  const command = request.kind === 'command' ? decodeCommand(request.command) : undefined
  return command?.kind === 'commit' ? command.operations : []
}

/** The keyspaces that a request to the system group reads, writes or creates. */
function keyspacesIn(request: Request): readonly string[] {
  switch (request.kind) {
    case 'get':
      return [nameOf(request.key)]
    case 'get-many':
    case 'get-each':
      return request.keys.map(nameOf)
    case 'range':
      return [nameOf(request.from)]
    case 'keyspace':
      return [request.name]
    case 'replica':
      return request.action === 'write' ? request.rows.map(({ key }) => nameOf(key)) : []
    default:
      return operationsOf(request).map(
        ({ kind, key }) => (kind === 'put' && keyspaceOfSettings(key)) || nameOf(key),
      )
  }
}

/**
 * Whether the request prepares or commits a cross-partition transaction whose outcome is recorded in a partition of
 * `keyspace`.
 */
function decidesIn({ maps }: Keyspaces, keyspace: string, to: GroupId, request: Request): boolean {
  const map = maps.get(keyspace)
  if (map === undefined) return false
  return operationsOf(request).some((operation) => {
    if (operation.kind !== 'put') return false
    const { key, value } = operation
    if (isRecordKey(key))
      return (
        groupsOfMap(map).includes(to) && wellFormed(() => decodeRecord(value), Boolean)?.state === 'committed'
      )
    const intent = keyOfIntent(key) && wellFormed(() => decodeIntent(key, value), Boolean)
    return intent !== undefined && groupsOfMap(map).includes(intent.home)
  })
}
