import { text } from '../../foundation/bytes.ts'
import type { Operation } from '../../ports/key-value/key-value-store.ts'
import type { StagedCommit } from '../../ports/key-value/sql-transaction.ts'
import { absent } from '../../ports/key-value/version.ts'
import type { Changes, ReadKey, WriteSet } from '../transaction/participant.ts'
import {
  type Definition,
  deleteRows,
  putDefinition,
  putState,
  putTimer,
  stateKey,
  timerFor,
} from './stored-schedule-rows.ts'

/** A change to one stored schedule: a `put` if `definition` is set, and otherwise a `delete`. */
export interface ScheduleWrite {
  readonly queue: string
  readonly id: string
  readonly definition: Definition | undefined
}

/**
 * Builds the commits that put or delete a schedule without reading it first. A put keeps an existing state row, so a
 * paused schedule stays paused and an overdue occurrence still fires.
 */
function blindCommits({ queue, id, definition }: ScheduleWrite): StagedCommit[] {
  if (definition === undefined) return [{ operations: deleteRows(queue, id) }]
  const { settings, firstAt } = definition
  const state = { when: settings.when, dueAt: firstAt }
  return [
    { operations: [putDefinition(queue, id, definition), ...putTimer(queue, timerFor(id, settings, state))] },
    {
      comparisons: [{ key: stateKey(queue, id), version: absent }],
      operations: [putState(queue, id, state)],
    },
  ]
}

/** The schedules that a transaction puts and deletes. */
export class ScheduleWrites implements WriteSet {
  readonly #read: ReadKey
  readonly #writes: Promise<ScheduleWrite>[] = []

  constructor(read: ReadKey) {
    this.#read = read
  }

  /** Adds a put or a delete to the transaction. If `write` rejects, the transaction fails. */
  add(write: Promise<ScheduleWrite>): void {
    this.#writes.push(write)
  }

  async toStaged(): Promise<readonly StagedCommit[]> {
    return (await Promise.all(this.#writes)).flatMap(blindCommits)
  }

  async addTo(changes: Changes): Promise<void> {
    const commits = await this.toStaged()
    const found = await Promise.all(
      commits.map(({ comparisons }) => comparisons && this.#read(comparisons[0]!.key)),
    )
    const latest = new Map<string, Operation>()
    for (const [at, { comparisons: [unused] = [], operations }] of commits.entries()) {
      if (unused !== undefined) {
        const earlier = latest.get(text(unused.key))
        if (earlier === undefined ? found[at]!.exists : earlier.kind === 'put') continue
        if (earlier === undefined) changes.comparisons.push(unused)
      }
      for (const operation of operations) latest.set(text(operation.key), operation)
    }
    changes.operations.push(...latest.values())
  }
}
