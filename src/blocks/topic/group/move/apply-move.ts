import { utf8 } from '../../../../foundation/bytes.ts'
import { DureError } from '../../../../foundation/errors.ts'
import type { EventPlace } from '../../../../ports/event-log/event-log.ts'
import { isBefore, positionToText } from '../../../../ports/event-log/position.ts'
import type { Comparison, Operation, StoredRow } from '../../../../ports/key-value/key-value-store.ts'
import { limits } from '../../../../ports/key-value/limits.ts'
import { absent } from '../../../../ports/key-value/version.ts'
import { encodeCheckpoint } from '../storage/checkpoint.ts'
import { offsetOfKey, partsOf, SLOTS, slotOf } from '../storage/group-rows.ts'
import { decodeDeadLetter, encodeDeadLetter } from '../storage/stored-dead-letter.ts'
import { hasReusedOffsets, type Move, type MovePlan, planMove } from './plan-move.ts'

/** How long the slots stay taken after the last commit of a move whose process has died. */
const HOLD_MS = 30_000
/** A dead letter whose offset is reused gets a multiple of this added, which no log reaches. */
const SET_ASIDE = 1e13
const ALL_SLOTS = Array.from({ length: SLOTS }, (_, slot) => slot)

type Commit = (operations: readonly Operation[], comparisons?: readonly Comparison[]) => Promise<void>

const remove = (key: Uint8Array): Operation => ({ kind: 'delete', key })

/**
 * Moves a group. It takes the owner rows of all slots, which fences off the members, and releases them in the commit
 * that writes the new positions. The members then acquire the slots again. See DESIGN.md.
 */
export async function applyMove(move: Move): Promise<MovePlan> {
  const { store, rows, call } = move
  const owners = ALL_SLOTS.map((slot) => rows.owner(slot))
  const take = owners.map((key): Operation => ({ kind: 'put', key, value: utf8('(move)'), ttlMs: HOLD_MS }))
  const release = [...owners, ...ALL_SLOTS.map((slot) => rows.inUse(slot))].map(remove)
  let held: readonly Comparison[] = []
  const commit: Commit = async (operations, comparisons = []) => {
    const result = await store.commit({ comparisons: [...held, ...comparisons], operations }, call)
    if (!result.committed) {
      const message = `the ${rows.where} was changed during its move, which has not completed: move it again`
      throw new DureError('comparison-failed', message, { retryable: true })
    }
    held = owners.map((key) => ({ key, version: result.version }))
  }
  const commitAndHold: Commit = (operations, comparisons) => commit([...take, ...operations], comparisons)
  await commitAndHold([])
  try {
    const plan = await planMove(move)
    if (hasReusedOffsets(plan)) await setDeadLettersAside(move, plan, commitAndHold)
    await forgetOutcomes(move, plan, commitAndHold)
    await commit([...release, ...newRows(move, plan)])
    return plan
  } catch (error) {
    // If this fails too, the rows expire.
    await store.commit({ comparisons: held, operations: release }).catch(() => undefined)
    throw error
  }
}

function newRows({ rows }: Move, plan: MovePlan): readonly Operation[] {
  const isReused = hasReusedOffsets(plan)
  const operations = plan.slots.flatMap(({ position, checkpoint }, slot): Operation[] => [
    { kind: 'put', key: rows.position(slot), value: utf8(positionToText(position)) },
    checkpoint === undefined
      ? remove(rows.checkpoint(slot))
      : { kind: 'put', key: rows.checkpoint(slot), value: encodeCheckpoint(checkpoint) },
    ...(isReused || plan.isMirror ? [remove(rows.marks(slot))] : []),
  ])
  if (!(plan.isReplaced || plan.isMirror) || plan.logId === undefined) return operations
  return [
    ...operations,
    { kind: 'put', key: rows.logId, value: utf8(plan.logId) },
    // If it is not a mirror after all, the next move must still set the dead letters aside.
    plan.isMirror ? { kind: 'put', key: rows.replaced, value: utf8('') } : remove(rows.replaced),
  ]
}

/** Deletes the done rows of the events that are handled again, and the attempt counts of those and of the passed events. */
async function forgetOutcomes(
  { store, rows, call, to }: Move,
  plan: MovePlan,
  commit: Commit,
): Promise<void> {
  const isRepeated = (event: EventPlace): boolean => !isBefore(event, plan.repeatFrom)
  const isMoved = (event: EventPlace): boolean =>
    typeof to !== 'string' || isRepeated(event) || isBefore(event, plan.extent.start)
  const operations: Operation[] = []
  for (const [range, isObsolete] of [
    [rows.progress, isRepeated],
    [rows.allFailed, isMoved],
  ] as const) {
    for await (const { key } of store.range(range, call)) {
      const event = offsetOfKey(key)
      if (event !== undefined && isObsolete(event)) operations.push(remove(key))
      if (operations.length === limits.commitOperationsMax - SLOTS) await commit(operations.splice(0))
    }
  }
  if (operations.length > 0) await commit(operations)
}

/** The rows of dead letters and replays are named by offset, so a new event at that offset could overwrite them. */
async function setDeadLettersAside(
  { store, rows, call }: Move,
  { reusedFrom }: MovePlan,
  commit: Commit,
): Promise<void> {
  const setAside = async (row: StoredRow, isReplay: boolean): Promise<void> => {
    const letter = decodeDeadLetter(row)
    for (let { event } = letter; ;) {
      event = { ...event, offset: event.offset + SET_ASIDE }
      const keys = [rows.deadLetter(event), rows.replay(slotOf(event.key), event)] as const
      if ((await Promise.all(keys.map((key) => store.get(key, call)))).some(({ exists }) => exists)) continue
      const value = letter.corruption ? row.value : encodeDeadLetter({ ...letter, event })
      return commit(
        [remove(row.key), { kind: 'put', key: keys[isReplay ? 1 : 0], value }],
        [{ key: row.key, version: row.version }, ...keys.map((key) => ({ key, version: absent }))],
      )
    }
  }
  // In this order, because an operator may turn a dead letter into a replay meanwhile.
  for (const range of [rows.deadLetters, rows.replays]) {
    for await (const row of store.range(range, call)) {
      const event = offsetOfKey(row.key)
      if (event === undefined || event.offset >= SET_ASIDE || isBefore(event, reusedFrom)) continue
      await setAside(row, partsOf(row.key)[1] === 'again')
    }
  }
}
