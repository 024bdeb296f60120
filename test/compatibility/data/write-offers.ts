import { randomUUID } from 'node:crypto'
import pg from 'pg'
import type { Dure } from '../../../src/entries/index.ts'
import { defineClinic } from './clinic.ts'
import { until } from './write-shop.ts'

/**
 * Leaves three open offers on PostgreSQL: of a job, of a job with a key, and of a saga's start. The server has claimed each for an
 * idle worker, which is killed before it gets the notification. The caller kills the process, and then calls `checkOffers`.
 */
export async function writeOffers(newClient: () => Promise<Dure>, url: string): Promise<void> {
  const client = new pg.Client(url)
  await client.connect()
  const define = (dure: Dure) => ({
    ...defineClinic(dure, () => {}),
    letters: dure.queue<string, string>('letters'),
  })
  const worker = define(await newClient())
  for (const queue of [worker.letters, worker.referrals])
    await queue.work(({ data }) => data, { concurrency: 5 })
  await worker.checkup.work()
  const { letters, referrals, checkup } = define(await newClient())
  // An offer is revoked after 100 ms, which is too short for a busy machine.
  await client.query(`
    create function public.later() returns trigger language plpgsql as $$ begin new.due = new.due + '1 hour'; return new; end $$;
    create trigger later before insert on dure.offer for each row execute function public.later()`)
  // A worker takes offers once it has run a job, from which it also learns the limits of keys.
  await until('the workers to take offers', async () => {
    for (const queue of [letters, referrals]) await (await queue.add('warm-up/1')).result()
    await (await checkup.start(undefined, { id: randomUUID() })).result()
    return (await client.query('select from dure.permit where label is not null')).rowCount === 3
  })
  loseOffers()
  await letters.add('offered', { idempotencyKey: 'offered' })
  await referrals.add('offered/1')
  await checkup.start(undefined, { id: 'offered' })
}

function loseOffers(): void {
  const { emit } = pg.Client.prototype
  pg.Client.prototype.emit = function (this: pg.Client, event: string, ...args: unknown[]) {
    const isOffer = event === 'notification' && (args[0] as pg.Notification).payload?.startsWith('offer')
    return isOffer || emit.call(this, event, ...args)
  }
}

/** Removes the trigger of `writeOffers` and its effect, and fails unless all three offers are open. */
export async function checkOffers(url: string): Promise<void> {
  const client = new pg.Client(url)
  await client.connect()
  try {
    await client.query('drop function public.later cascade')
    const { rowCount } = await client.query(`update dure.offer set due = due - interval '1 hour'`)
    if (rowCount !== 3) throw new Error(`${rowCount} offers are open instead of 3; run the writer again`)
  } finally {
    await client.end()
  }
}
