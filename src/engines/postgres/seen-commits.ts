import { codeOf } from '../../foundation/error-details.ts'
import type { CommitHistory } from '../../ports/key-value/handler-writes.ts'
import type { RunSql } from './schema/migration.ts'
import { stateSql } from './schema/tables.ts'
import { LOST_COMMIT } from './schema/timeline.ts'
import type { Warn } from './warnings.ts'

/**
 * Ends the leases of a store when the server has lost a commit that the store has seen. Locks, claims and consumer
 * offsets in memory may rest on that commit, and their holders discard them when their lease ends. Work that
 * outlasts its lease learns from `losses` whether its own writes have survived.
 */
export class SeenCommits implements CommitHistory {
  readonly losses: number[] = []
  /** Marks all leases of the store as lost, and returns their ids. */
  loseLeases: () => readonly number[] = () => []
  onRecovered: () => void = () => {}
  readonly #schema: string
  readonly #warn: Warn
  #latest = 0
  #lostLeases: number[] = []
  #recovering: Promise<void> | undefined

  constructor(schema: string, warn: Warn) {
    this.#schema = schema
    this.#warn = warn
  }

  /** Pass only results of `verified` statements, because a later commit would otherwise hide the loss of an earlier one. */
  saw(commit: number): void {
    this.#latest = Math.max(this.#latest, commit)
  }

  /** Runs a statement that passes `latest` to `require_commit`. After a loss, it runs only once the leases have ended. */
  async verified<Value>(run: RunSql, statement: (latest: number) => Promise<Value>): Promise<Value> {
    for (;;) {
      const latest = this.#latest
      try {
        return await statement(latest)
      } catch (error) {
        if (codeOf(error) !== LOST_COMMIT) throw error
        if (latest !== this.#latest) continue
        this.#recovering ??= this.#recover(run).finally(() => (this.#recovering = undefined))
        await this.#recovering
      }
    }
  }

  async #recover(run: RunSql): Promise<void> {
    const latest = this.#latest
    const survivor = await this.#lastSurvivor(run, latest)
    this.losses.push(survivor)
    this.#lostLeases.push(...this.loseLeases())
    // The next commit first removes expired leases, which fences off the writes that their holders have queued.
    await run(`update ${this.#schema}.lease set due = least(due, clock_timestamp()) where id = any($1)`, [
      this.#lostLeases,
    ])
    this.#lostLeases = []
    // A response of the old primary may have arrived meanwhile. The next statement then finds that loss too.
    if (this.#latest === latest) this.#latest = survivor
    this.onRecovered()
    this.#warn(
      { event: 'commits-lost' },
      `the schema ${this.#schema}: PostgreSQL has lost acknowledged commits in a failover or a restore, or its tables were truncated. This process gives up its leases, its workers continue from the stored state, and handlers whose writes were lost fail their attempt. Synchronous replication prevents such losses in a failover`,
    )
  }

  /** Returns the last commit before `lost` that the server has. That is its latest commit until the store has leapt. */
  async #lastSurvivor(run: RunSql, lost: number): Promise<number> {
    const schema = this.#schema
    const [row] = await run(
      `select coalesce((select min(after) from ${schema}.timeline where after < $1 and $1 < until),
        (select least(commits, $1) from ${stateSql(schema)}), 0) as survivor where ${schema}.leads()`,
      [lost],
    )
    return Number(row!.survivor)
  }
}
