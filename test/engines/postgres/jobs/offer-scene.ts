import { expect, onTestFinished, vi } from 'vitest'
import { rowKey } from '../../../../src/blocks/queue/job-rows.ts'
import type { Dure, Job } from '../../../../src/entries/index.ts'
import { utf8 } from '../../../../src/foundation/bytes.ts'
import { ask } from '../../../support/servers/ask.ts'
import { openOn } from '../../../support/servers/postgres-databases.ts'
import { HeldOffers } from './held-offers.ts'

export const POLL = { timeout: 60_000, interval: 10 }
export const PATIENT = { timeoutMs: 60_000 }
export const WARM_UP = 'warm-up'
/** The job `a@k` has the key `k`. */
const KEYS = { key: (data: string) => data.split('@')[1], perKey: { concurrency: 1 } }

/** Pauses the queue without revoking its offer, so that no worker claims the job once that is revoked. */
export const blockClaims = ({ store }: Dure) => store.put(rowKey('q', 'halt'), utf8('{}'))

/** A producer, workers in clients of their own, and what they have run. A job whose name starts with `long` waits for `finish`. */
export async function startScene(url: string, clientUrl = url) {
  const offers = new HeldOffers()
  const runs: string[] = []
  const finished = Promise.withResolvers<void>()
  const producer = await openOn(clientUrl)
  const queue = producer.queue<string>('q', KEYS)
  const count = async (rows: string) => (await ask(url, `select from dure.${rows}`)).length
  const handle = async ({ data, attempt }: Job<string>): Promise<void> => {
    if (!data.startsWith(WARM_UP)) runs.push(attempt === 1 ? data : `${data}, attempt ${attempt}`)
    if (data.startsWith('long')) await finished.promise
  }
  const permits = () => count('permit where label is not null')
  return {
    url,
    offers,
    runs,
    producer,
    queue,
    count,
    permits,
    handle,
    finish: () => finished.resolve(),
    async work(options: Parameters<typeof queue.work>[1] = { concurrency: 5 }, client?: Dure) {
      const dure = client ?? (await openOn(clientUrl))
      onTestFinished(() => finished.resolve())
      return { dure, worker: await dure.queue<string>('q', KEYS).work(handle, options) }
    },
    /** Runs jobs until that many workers are ready for offers. A worker learns the limits of keys from its first job with one. */
    async activate(workers = 1, data = WARM_UP): Promise<void> {
      const runOne = async () => (await queue.add(data, PATIENT)).result()
      await expect.poll(() => runOne().then(permits), POLL).toBeGreaterThanOrEqual(workers)
      offers.count = 0
    },
    /** From now on, no offer becomes overdue by itself, and its notification has this fate. */
    async intercept(fate: 'deliver' | 'hold' | 'lose'): Promise<void> {
      offers.fate = () => fate
      await ask(
        url,
        `create or replace function later() returns trigger language plpgsql as $$ begin new.due = now() + '1 hour'; return new; end $$;
        drop trigger if exists later on dure.offer;
        create trigger later before insert on dure.offer for each row execute function later()`,
      )
    },
    makeOverdue: () =>
      ask(
        url,
        `select pg_advisory_xact_lock(hashtextextended('dure dure', 0)); update dure.offer set due = clock_timestamp()`,
      ),
    expectRuns: (...names: string[]) => expect.poll(() => runs, POLL).toEqual(names),
  }
}

/** One worker, and a job that is on offer to it. */
export async function startWithOffer(url: string, fate: 'hold' | 'lose', options?: { concurrency: number }) {
  const scene = await startScene(url)
  const working = await scene.work(options)
  await scene.activate()
  await scene.intercept(fate)
  const job = scene.queue.get((await scene.queue.add('a', PATIENT)).id)
  await vi.waitUntil(() => scene.offers.count === 1, POLL)
  return { ...scene, ...working, job }
}
