import type { Comparison } from '../../../ports/key-value/key-value-store.ts'
import { validatePutOptions } from '../../../ports/key-value/validation.ts'
import { absent } from '../../../ports/key-value/version.ts'
import {
  decodeIntent,
  decodeRecord,
  type Intent,
  idOfRecord,
  isReadIntentRow,
  isRecordKey,
  keyOfIntent,
} from '../../../protocols/partitions/intent.ts'
import { bytesOf } from '../../../protocols/partitions/split-rule.ts'
import {
  areParts,
  decodeResolveRequest,
  isPlace,
  transactionIdOf,
  wellFormed,
} from '../../client/partitions/resolve-request.ts'
import type { CommandOperation } from '../../wire/command/command.ts'
import type { RequiredPermission } from './permission.ts'

const NODES_ONLY: readonly RequiredPermission[] = [
  { kind: 'administer', what: 'resolve a transaction over partitions, which is reserved for nodes' },
]

/**
 * Returns the id of the cross-partition transaction that the commit's sender owns, if any. The sender proves ownership
 * by including a comparison on a transaction record key that contains the transaction's secret. The id is the hash of
 * that secret. Only the first such comparison counts.
 */
export function provenTransaction(comparisons: readonly Comparison[]): string | undefined {
  const proof = comparisons.find(({ key }) => isRecordKey(key))
  return proof && transactionIdOf(idOfRecord(proof.key))
}

/**
 * The permissions needed to write a cross-partition transaction's write intent (lock) or commit record. A user may put
 * these rows only for their own transaction, whose id is `own`, and may never delete them. Returns undefined if the
 * operation writes any other row.
 */
export function permissionsToWrite(
  operation: CommandOperation,
  own: string | undefined,
): readonly RequiredPermission[] | undefined {
  const row = operation.key
  const key = keyOfIntent(row)
  if (key === undefined && !isRecordKey(row)) return undefined
  if (operation.kind !== 'put' || operation.ttlMs !== undefined) return NODES_ONLY
  // Only a write intent (a lock with a pending value) may carry a lease. That lease applies to the value once it is
  // written, not to the intent itself.
  if (operation.lease !== undefined && (key === undefined || isReadIntentRow(row))) return NODES_ONLY
  if (key === undefined) {
    const record = wellFormed(
      () => decodeRecord(operation.value),
      (found) => found.state === 'committed' && areParts(found.parts),
    )
    const held = record?.state === 'committed' ? record.parts.flatMap(({ keys }) => keys) : []
    if (held.length === 0 || idOfRecord(row) !== own) return NODES_ONLY
    // Refuse a transaction record that lists internal keys (those that start with `+`). A genuine record never does,
    // because internal keys are not partitioned. A forged one could pass the read check below, because some internal
    // keys are readable by every user.
    if (held.some((found) => found.startsWith('+'))) return NODES_ONLY
    // Require read access to every key that the transaction record lists, because records never expire and so must not
    // be open to all users. A genuine transaction has that access, because it compared each of these keys.
    return held.map((found) => ({ kind: 'read', key: bytesOf(found) }))
  }
  const intent = wellFormed(() => decodeIntent(row, operation.value), canBeFinished)
  if (intent === undefined || intent.id !== own) return NODES_ONLY
  return [{ kind: isReadIntentRow(row) ? 'read' : 'write', key }]
}

/**
 * The permissions needed for a commit's comparison on an internal row of a cross-partition transaction. Only nodes may
 * compare a write intent, because that comparison lets the commit bypass the intent's lock (`locked-keys.ts`). Any user
 * may check that a transaction record is absent. Returns undefined for any other comparison.
 */
export function permissionsToCompare({
  key,
  version,
}: Comparison): readonly RequiredPermission[] | undefined {
  if (keyOfIntent(key) !== undefined) return NODES_ONLY
  return isRecordKey(key) && version === absent ? [] : undefined
}

export function permissionsToResolve(json: string): readonly RequiredPermission[] {
  const asked = wellFormed(() => decodeResolveRequest(json), Boolean)
  if (asked === undefined) return NODES_ONLY
  // The kinds `abort`, `finish` and `drop` need no permission: they identify the transaction by its secret, so they
  // cannot affect another client's transaction.
  if (asked.kind !== 'read' && asked.kind !== 'free') return []
  const mayAbort = asked.kind === 'free' && asked.writer !== undefined
  return [{ kind: mayAbort ? 'write' : 'read', key: bytesOf(asked.key) }]
}

/**
 * Whether a write intent from a client is valid enough for a node to apply. An invalid one would lock its key forever.
 */
function canBeFinished(intent: Intent): boolean {
  if (intent.ttlMs !== undefined) validatePutOptions({ ttlMs: intent.ttlMs }, () => false, true)
  return isPlace(intent) && ['put', 'delete', 'read'].includes(intent.kind)
}
