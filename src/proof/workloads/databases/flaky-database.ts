import { type BlockRuntime, sleep } from '../../../blocks/core/block-context.ts'
import { DureError } from '../../../foundation/errors.ts'
import type { JoinableDatabase, SqlBranch } from '../../../ports/sql/sql-database.ts'

/** The share of requests that are lost. The same share of responses is lost. */
const LOST_RATE = 0.03
const SLOW_RATE = 0.05
const WAY_MS_MAX = 40
const SLOW_MS_MAX = 3_000
/**
 * The maximum time for which a "dead" process is paused. It then resumes and handles the responses that were in flight.
 */
const PAUSE_MS_MAX = 5_000

/** A model of a database behind an unreliable network. It stores numbers and supports prepared transactions. */
export class FlakyDatabase {
  readonly committed: number[] = []
  readonly prepared = new Map<string, readonly number[]>()

  /** Returns one process's connection to the database. It sends nothing once `isDead` returns true. */
  connect(runtime: BlockRuntime, isDead: () => boolean): JoinableDatabase {
    const { random } = runtime
    const travel = async (): Promise<void> => {
      await sleep(runtime, random.integer(0, random.next() < SLOW_RATE ? SLOW_MS_MAX : WAY_MS_MAX))
      if (random.next() < LOST_RATE) throw new DureError('unavailable', 'the database does not respond')
    }
    const ask = async <Answer>(work: () => Answer): Promise<Answer> => {
      if (isDead()) throw new DureError('unavailable', 'the process has died')
      await travel()
      const answer = work()
      await travel()
      if (isDead()) await sleep(runtime, random.integer(0, PAUSE_MS_MAX))
      return answer
    }
    const begin = async (id: string): Promise<SqlBranch> => {
      const written: number[] = []
      return {
        sql: {
          query: async (_text, values) => ({ rows: [], rowCount: written.push(...(values as number[])) }),
        },
        prepare: () => ask(() => void this.prepared.set(id, written)),
        rollback: async () => {},
      }
    }
    return {
      branches: {
        begin,
        finish: (id, decision) =>
          ask(() => {
            if (decision === 'commit') this.committed.push(...(this.prepared.get(id) ?? []))
            this.prepared.delete(id)
          }),
        prepared: (beginning) =>
          ask(() => [...this.prepared.keys()].filter((id) => id.startsWith(beginning))),
      },
      close: async () => {},
    }
  }
}
