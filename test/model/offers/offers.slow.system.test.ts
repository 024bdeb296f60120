import { Socket } from 'node:net'
import pg from 'pg'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { postgres } from '../../../src/entries/postgres.ts'
import { testSeeds } from '../../../src/proof/simulation/scenarios/testing/test-seeds.ts'
import { Coverage } from '../../support/guarantee.ts'
import { ask } from '../../support/servers/ask.ts'
import { PostgresServer, requirePostgres } from '../../support/servers/postgres-server.ts'
import { realEnvironment } from '../harness/real-environment.ts'
import { offers } from '../jobs/offers.ts'
import { keysWithOffers } from '../key-controls/real-scenarios.ts'
import { runSeed } from '../run-seed.ts'

const seeds = testSeeds(process.env.DURE_SEED, [1, 2, 3, 4])
const SCENARIOS = { jobs: offers, keys: keysWithOffers }
/** Every fourth seed also pauses keys and changes their limits. */
const cases = [
  ...seeds.map((seed) => ({ name: 'jobs' as const, seed })),
  ...seeds.filter((seed) => seed % 4 === 1).map((seed) => ({ name: 'keys' as const, seed })),
]

/** An offer ends when its row is deleted. Unless the worker's acceptance does that, it is revoked. */
const RECORD_OFFERS = `
create table ended_offer (outcome text);
create function record_offer() returns trigger language plpgsql as $$ begin
  insert into public.ended_offer values (
    case when current_query() like '%run_accept_offer%' then 'accepted' else 'revoked' end
    || case when old.hash is null then ' without a key' else ' with a key' end);
  return null;
end $$`

/** Opens a store whose sockets can stop reading. */
async function openStallable(url: string, schema: string, pools: pg.Pool[]) {
  const sockets = new Set<Socket>()
  const stream = (): Socket => {
    const socket = new Socket().once('close', () => sockets.delete(socket))
    sockets.add(socket)
    return socket
  }
  // A pool reports the idle connections that the test breaks, and then replaces them.
  const pool = new pg.Pool({ connectionString: url, max: 3, stream }).on('error', () => {})
  pools.push(pool)
  const store = await postgres({ pool, schema }).open()
  const stall = () => {
    const stalled = [...sockets].map((socket) => socket.pause())
    return (isLost: boolean): void => {
      for (const socket of stalled) isLost ? socket.destroy() : socket.resume()
    }
  }
  return { store, stall }
}

describe.runIf(requirePostgres())(
  'the model-based test of offers on PostgreSQL',
  { timeout: 240_000 },
  () => {
    const server = new PostgresServer('fsync = off\nmax_connections = 400\n')
    const coverage = new Coverage()
    beforeAll(async () => {
      await server.start()
      await ask(server.url, RECORD_OFFERS)
    }, 60_000)
    afterAll(() => server[Symbol.asyncDispose]())

    test.concurrent.for(cases)('the guarantees of $name hold with seed $seed', async ({ name, seed }) => {
      const schema = `${name}_${seed}`
      {
        await using store = await postgres({ url: server.url, schema }).open()
        await store.cursor()
      }
      await ask(
        server.url,
        `create trigger record after delete on ${schema}.offer for each row execute function record_offer()`,
      )
      const pools: pg.Pool[] = []
      const createEnvironment = () => realEnvironment(() => openStallable(server.url, schema, pools))
      const failure = await runSeed(seed, { createEnvironment, drawn: SCENARIOS[name], shrinkRuns: 0 })
      await Promise.all(pools.map((pool) => pool.end()))
      if (failure !== undefined) expect.fail(failure.report)
    })

    test('those seeds have accepted and revoked offers, with and without keys', async () => {
      const counts = await ask(
        server.url,
        'select outcome, count(*)::int from ended_offer group by 1 order by 1',
      )
      const applied = coverage.counts.filter(({ name }) => name.startsWith('offers:'))
      if (process.env.DURE_COUNTS === '1') console.log(counts, applied)
      expect(counts.map(({ outcome }) => outcome)).toEqual([
        'accepted with a key',
        'accepted without a key',
        'revoked with a key',
        'revoked without a key',
      ])
      expect(applied.filter(({ count }) => count === 0)).toEqual([])
    })
  },
)
