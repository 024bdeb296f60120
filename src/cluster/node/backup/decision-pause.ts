import { utf8 } from '../../../foundation/bytes.ts'
import { type GroupId, groupId } from '../../../foundation/ids.ts'
import { absent, type Version } from '../../../ports/key-value/version.ts'
import { pauseKey } from '../../../protocols/partitions/intent.ts'
import type { CommandOperation } from '../../wire/command/command.ts'
import { encodeInternalCommit } from '../../wire/command/internal-commit.ts'
import type { Request, Response } from '../../wire/envelope/envelope.ts'
import { forEachConcurrently } from './for-each-concurrently.ts'

/**
 * A backup pauses cross-partition commits by writing a row with a TTL, so that the pause ends even if the node crashes.
 * The TTL is half of the backup's remaining time, but at least this long.
 */
const PAUSE_MS_MIN = 3_000

export type RequestGroup = (
  group: GroupId,
  request: Request,
  timeoutMs: number,
  reply: (response: Response) => void,
) => void

/**
 * Keeps cross-partition transactions from committing while a backup opens the snapshots of all groups, so that the
 * snapshots agree on which transactions have committed (see `pauseKey`).
 */
export class DecisionPause {
  readonly #ask: RequestGroup
  readonly #versions = new Map<GroupId, Version>()

  constructor(ask: RequestGroup) {
    this.#ask = ask
  }

  /**
   * Pauses cross-partition commits by writing a pause row in every Raft group. The system group's row is written first
   * and acts as a lock against concurrent backups. In partitions, an existing pause row is overwritten: if a partition
   * was split during an earlier backup, its children inherited a row that this earlier backup did not remove.
   */
  begin(partitions: readonly GroupId[], timeoutMs: number, done: (hasBegun: boolean) => void): void {
    const first = groupId(0)
    this.#put(first, absent, timeoutMs, () => {
      if (!this.#versions.has(first)) return done(false)
      forEachConcurrently(
        partitions,
        (id, next) => this.#put(id, undefined, timeoutMs, next),
        () => done(this.#versions.size === partitions.length + 1),
      )
    })
  }

  /** Ends the pause of cross-partition commits, and reports whether it was still in force in every group. */
  end(timeoutMs: number, done: (hasHeld: boolean) => void): void {
    let hasHeld = true
    forEachConcurrently(
      [...this.#versions],
      ([group, version], next) =>
        this.#commit(group, version, { kind: 'delete', key: pauseKey }, timeoutMs, (committed) => {
          if (committed === undefined) hasHeld = false
          next()
        }),
      () => done(hasHeld),
    )
  }

  #put(group: GroupId, expected: Version | undefined, timeoutMs: number, done: () => void): void {
    const ttlMs = Math.max(PAUSE_MS_MIN, Math.round(timeoutMs / 2))
    const put = { kind: 'put', key: pauseKey, value: utf8('backup'), ttlMs } as const
    this.#commit(group, expected, put, timeoutMs, (version) => {
      if (version !== undefined) this.#versions.set(group, version)
      done()
    })
  }

  /** Commits one operation. Calls back with its version, or with undefined if it failed or its outcome is unknown. */
  #commit(
    group: GroupId,
    expected: Version | undefined,
    operation: CommandOperation,
    timeoutMs: number,
    done: (version: Version | undefined) => void,
  ): void {
    const command = encodeInternalCommit({
      comparisons: expected === undefined ? [] : [{ key: pauseKey, version: expected }],
      operations: [operation],
    })
    this.#ask(group, { kind: 'command', command }, timeoutMs, (response) => {
      const result = response.status === 'command' ? response.result : undefined
      done(result?.kind === 'committed' ? result.version : undefined)
    })
  }
}
