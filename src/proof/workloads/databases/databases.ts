import { sleep } from '../../../blocks/core/block-context.ts'
import { ClaimSession } from '../../../blocks/core/claim/claim-session.ts'
import { DecisionCleaner } from '../../../sql/two-phase/decision-cleaner.ts'
import { JoinedDatabases } from '../../../sql/two-phase/joined-databases.ts'
import { ok } from '../client.ts'
import { limit, repeat, retried, stagger } from '../generator/combinators.ts'
import { UnfinishedWork } from '../run/backlog.ts'
import { StallDetector } from '../stall-detector.ts'
import type { WorkerContext, Workload } from '../workload.ts'
import { checkDatabases } from './check-databases.ts'
import { FlakyDatabase } from './flaky-database.ts'

/** After the faults are healed, the run counts as stalled if no prepared transaction is resolved for this long. */
const END_MS_MAX = 30_000
const MEAN_MS = 100
/**
 * The fraction of transactions during which the process crashes. The crash comes within `DEATH_MS_MAX` of the start.
 */
const DEATH_RATE = 0.1
const DEATH_MS_MAX = 120
/** The share of transactions whose caller dies before it sees the outcome. */
const UNHEARD_RATE = 0.1

/**
 * Tests the two-phase commit of `dure.databases` on two simulated databases, with commit decisions kept in the store
 * under test. Faults may block a transaction, but must never make it commit in only one database.
 */
export const databases: Workload = {
  name: 'databases',
  description: 'transactions over two databases in processes that die; both commit, or neither',
  plan() {
    const [shop, bank] = [new FlakyDatabase(), new FlakyDatabase()]
    const standstill = new StallDetector(END_MS_MAX)
    let count = 0
    return {
      load: stagger(
        MEAN_MS,
        repeat(() => ({ f: 'pay', value: count++ })),
      ),
      finalReads: retried(
        limit(
          1,
          repeat(() => ({ f: 'end', value: null })),
        ),
      ),
      atLeast: { pay: 3 },
      open(context) {
        const { runtime } = context
        let living = startProcess(context, shop, bank)
        return {
          async invoke({ f, value }) {
            if (living.isDead()) living = startProcess(context, shop, bank)
            const { both, die } = living
            if (f === 'pay') {
              if (runtime.random.next() < DEATH_RATE)
                runtime.timer(runtime.random.integer(0, DEATH_MS_MAX), die)
              const paid = both.transact((sql) =>
                Promise.all([sql.shop.query('', [value]), sql.bank.query('', [value])]),
              )
              const isHeard = runtime.random.next() >= UNHEARD_RATE
              if (isHeard) return paid.then(() => ok(value))
              paid.catch(() => undefined)
              await sleep(runtime, runtime.random.integer(0, DEATH_MS_MAX))
              void die()
              return { type: 'info', error: 'killed' }
            }
            // Run an empty, failing transaction, because a process starts recovering other processes' prepared
            // transactions only at its first call of `transact`.
            await both.transact(() => Promise.reject()).catch(() => undefined)
            const left = [...shop.prepared.values(), ...bank.prepared.values()].flat()
            if (left.length > 0 && !standstill.isReached(left.length, runtime.clock.monotonicMs())) {
              throw new UnfinishedWork({ branches: left.length })
            }
            return ok([[...shop.committed], [...bank.committed], left])
          },
          close: () => living.die(),
        }
      },
      check: (history) => checkDatabases(history),
    }
  },
}

function startProcess(context: WorkerContext, shop: FlakyDatabase, bank: FlakyDatabase) {
  let hasDied = false
  const isDead = (): boolean => hasDied
  const session = new ClaimSession(context)
  const connected = {
    shop: shop.connect(context.runtime, isDead),
    bank: bank.connect(context.runtime, isDead),
  }
  const both = new JoinedDatabases(context, session, connected, new DecisionCleaner(context))
  /** Ends the lease of the process. Its in-flight requests still reach the store, like those of a paused process. */
  const die = async (): Promise<void> => {
    hasDied = true
    await Promise.allSettled([session.close(), both[Symbol.asyncDispose]()])
  }
  return { both, isDead, die }
}
