import { utf8 } from '../../../foundation/bytes.ts'
import { type GroupId, groupId } from '../../../foundation/ids.ts'
import { absent, type Version } from '../../../ports/key-value/version.ts'
import { pauseKey } from '../../../protocols/partitions/intent.ts'
import type { CommandOperation } from '../../wire/command/command.ts'
import { encodeInternalCommit } from '../../wire/command/internal-commit.ts'
import type { Request, Response } from '../../wire/envelope/envelope.ts'
import { forEachConcurrently } from './for-each-concurrently.ts'

/** A pause ends by itself when the node that asked for it is gone: after half the time that the backup has left, but no sooner than this. */
const PAUSE_MS_MIN = 3_000

export type RequestGroup = (
  group: GroupId,
  request: Request,
  timeoutMs: number,
  reply: (response: Response) => void,
) => void

/** Holds back decisions of transactions over several groups while snapshots of them are opened (see `pauseKey`). */
export class DecisionPause {
  readonly #ask: RequestGroup
  readonly #versions = new Map<GroupId, Version>()

  constructor(ask: RequestGroup) {
    this.#ask = ask
  }

  /**
   * The first group goes first, so that one of two backups that begin at the same time gets all groups. That backup replaces any pause that it finds
   * in a partition, because a split copies a pause into successors that its owner does not know.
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

  /** Tells whether it held everywhere until now. */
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

  /** Answers the version of the commit; undefined unless it certainly happened. */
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
