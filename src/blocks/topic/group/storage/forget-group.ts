import { DureError } from '../../../../foundation/errors.ts'
import type { CallOptions, KeyValueStore, StoredRow } from '../../../../ports/key-value/key-value-store.ts'
import { limits, refuseArgument } from '../../../../ports/key-value/limits.ts'
import { absent } from '../../../../ports/key-value/version.ts'
import { type GroupRows, partsOf, SLOTS } from './group-rows.ts'

/** Deletes a consumer group without members, dead letters or pending replays. Returns false if it does not exist. */
export async function forgetGroup(
  store: KeyValueStore,
  rows: GroupRows,
  options: CallOptions = {},
): Promise<boolean> {
  for await (const _ of store.range(rows.deadLetters, { ...options, limit: 1 })) {
    refuseArgument(`the ${rows.where} has dead letters`, 'replay or discard them first')
  }
  for await (const { key } of store.range(rows.membership, options)) {
    if (partsOf(key)[1] === 'again')
      refuseArgument(`the ${rows.where} has pending replays`, 'run a consumer until it has handled them')
  }
  return deleteGroup(store, rows, options)
}

/** Throws `invalid` if the group has members. */
export async function checkNoMembers(
  store: KeyValueStore,
  rows: GroupRows,
  options: CallOptions,
): Promise<void> {
  for await (const { key } of store.range(rows.membership, options))
    if (partsOf(key)[1] === 'member') refuseMembers(rows)
}

const refuseMembers = (rows: GroupRows): never =>
  refuseArgument(`the ${rows.where} has members`, 'stop the processes that subscribe to it first')

/**
 * Deletes all of a group's rows except its dead letters. The group must have no members. Returns false if there was
 * nothing to delete.
 */
export async function deleteGroup(
  store: KeyValueStore,
  rows: GroupRows,
  options: CallOptions,
): Promise<boolean> {
  const remaining: StoredRow[] = []
  for (const range of [rows.membership, rows.progress, rows.allFailed, rows.deliveries()]) {
    for await (const row of store.range(range, options)) {
      if (partsOf(row.key)[1] === 'member') refuseMembers(rows)
      remaining.push(row)
    }
  }
  if (remaining.length === 0) return false
  const slots = Array.from({ length: SLOTS }, (_, slot) => slot)
  // Delete the committed offsets first, provided that no member owns a slot. A member that joins after this commit
  // finds no offsets, and stops with an error.
  const { committed } = await store.commit(
    {
      comparisons: slots.map((slot) => ({ key: rows.owner(slot), version: absent })),
      operations: slots.map((slot) => ({ kind: 'delete', key: rows.position(slot) })),
    },
    options,
  )
  if (!committed)
    throw new DureError(
      'comparison-failed',
      `the ${rows.where} was joined by a new member, and was not removed`,
    )
  const others = remaining.filter(({ key }) => partsOf(key)[1] !== 'position')
  while (others.length > 0) {
    const batch = others.splice(0, limits.commitOperationsMax)
    await store.commit(
      {
        // Delete each row only if it is unchanged, because a new group with the same name may have rewritten it.
        comparisons: batch.map(({ key, version }) => ({ key, version })),
        operations: batch.map(({ key }) => ({ kind: 'delete', key })),
      },
      options,
    )
  }
  return true
}
