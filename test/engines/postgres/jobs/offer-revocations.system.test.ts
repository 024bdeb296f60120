import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest'
import { ask } from '../../../support/servers/ask.ts'
import { createDatabase } from '../../../support/servers/postgres-databases.ts'
import { PostgresServer, requirePostgres } from '../../../support/servers/postgres-server.ts'
import { blockClaims, PATIENT, startScene, startWithOffer } from './offer-scene.ts'

describe.runIf(requirePostgres())('revoked offers on PostgreSQL', { timeout: 120_000 }, () => {
  const server = new PostgresServer('max_connections = 300\nfsync = off\n')
  beforeAll(() => server.start(), 60_000)
  afterAll(() => server[Symbol.asyncDispose]())

  const newScene = async () => startScene(await createDatabase(server.url))

  const withOffer = async (fate: 'hold') => startWithOffer(await createDatabase(server.url), fate)

  test('a job that is cancelled while it is on offer does not run, and counts no run', async () => {
    const { job, offers, runs, worker, producer } = await withOffer('hold')
    await blockClaims(producer)
    await job.cancel()
    offers.release()
    await worker.close(PATIENT)
    expect(runs).toEqual([])
    expect(await job.state()).toMatchObject({ state: 'cancelled', attempts: 0, runs: 0 })
  })

  describe('with a worker that has stalled', () => {
    async function withStalledWorker() {
      const scene = await withOffer('hold')
      // It hears of nothing, and its scans find nothing.
      await ask(scene.url, "update dure.watcher set due = '-infinity'")
      vi.spyOn(scene.dure.store, 'range').mockImplementation(async function* () {})
      return scene
    }

    test('clear() cancels the job on offer', async () => {
      const { queue, job, producer } = await withStalledWorker()
      await blockClaims(producer)
      expect(await queue.clear()).toBe(1)
      expect(await job.state()).toMatchObject({ state: 'cancelled', runs: 0 })
    })

    test('pause() returns the job on offer to the queue', async () => {
      const { queue, job } = await withStalledWorker()
      await queue.pause()
      expect(await job.state()).toMatchObject({ state: 'waiting', runs: 0 })
    })

    test('another worker runs the job on offer before it is idle', async () => {
      const { work, runs } = await withStalledWorker()
      await (await work()).dure.close({ whenIdle: true })
      expect(runs).toEqual(['a'])
    })
  })

  test('a revoked job is not offered to the next worker', async () => {
    const { work, activate, intercept, queue, offers, makeOverdue } = await newScene()
    await Promise.all([work(), work(), work(), work()])
    await activate(4)
    await intercept('lose')
    // The chosen worker may be between two permits.
    while (offers.count === 0) {
      const job = await queue.add('a')
      await makeOverdue()
      await job.result()
    }
    expect(offers.count).toBe(1)
  })

  test('a worker that is too far away to accept in time stops taking offers', async () => {
    const { url, work, queue, offers } = await newScene()
    await queue.count()
    await ask(
      url,
      `create function far() returns trigger language plpgsql as $$ begin
        while current_query() like '%accept_offer%' loop
          perform pg_sleep(0.1);
          exit when not exists (select from dure.offer);
        end loop;
        return null;
      end $$;
      create trigger far before delete on dure.offer execute function far()`,
    )
    await work()
    while (offers.count === 0) await (await queue.add('a', PATIENT)).result()
    for (let count = 0; count < 5; count++) await (await queue.add('a', PATIENT)).result()
    expect(offers.count).toBe(1)
  })
})
