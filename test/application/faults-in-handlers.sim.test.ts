/** Mistakes that show only if a fault happens between two writes, while a handler waits for another service. */
import { once } from 'node:events'
import { describe, expect, test } from 'vitest'
import type { Claim } from '../../src/entries/index.ts'
import { type CrashTest, crashTest, type TestDure } from '../../src/entries/testing.ts'

const QUICK = { realWaitMs: 86_400_000, pairs: 2 }

const outcomeOf = <World>(scenario: CrashTest<World, unknown>): Promise<string> =>
  crashTest({ ...QUICK, ...scenario }).then(
    () => 'it passed',
    (error: Error) => error.message,
  )

type Handler = (claim: Claim) => Promise<void>
const saga = (dure: TestDure, handler: Handler) => dure.saga('s', (steps) => steps.step('call', handler))

/** For each kind of handler, by its name in a report: how to start its worker, and how to have it called once. */
const kinds: Record<
  string,
  { work(dure: TestDure, handler: Handler): unknown; run(dure: TestDure): unknown }
> = {
  'the handler of q': {
    work: (dure, handler) => dure.queue('q').work(handler),
    run: (dure) => dure.queue('q').add(1),
  },
  'step "call"': {
    work: (dure, handler) => saga(dure, handler).work(),
    run: (dure) => saga(dure, async () => {}).start(1, { id: 'a' }),
  },
  'the handler of consumer group g': {
    work: (dure, handler) => dure.topic('t').subscribe('g', handler),
    run: (dure) => dure.topic('t').publish(1),
  },
  'schedule daily': {
    work: (dure, handler) => dure.schedule('daily', { cron: '5 0 * * *' }, handler),
    run: (dure) => dure.advance(600_000),
  },
}

describe.for(Object.entries(kinds))('in %s', ([name, { work, run }]) => {
  function mistake<World>(
    title: string,
    fault: string,
    scenario: {
      setup(): World
      handler(dure: TestDure, world: World, isFixed: boolean): Handler
      isRight(world: World): boolean
    },
  ): void {
    const outcome = (isFixed: boolean, only?: number) =>
      outcomeOf({
        setup: scenario.setup,
        app: (dure, world) => work(dure, scenario.handler(dure, world, isFixed)),
        run,
        check: (_dure, world) => scenario.isRight(world),
        faults: ['crash-before', 'pause'],
        only,
      })
    test(`${title} is detected and replayed, and its correction passes`, async () => {
      const failure = await outcome(false)
      const replay = await outcome(false, Number(/only: (\d+)/.exec(failure)?.[1]))
      for (const report of [failure, replay])
        expect(report).toMatch(new RegExp(`^${fault}: check returned false`))
      expect(await outcome(true)).toBe('it passed')
    })
  }

  for (const waits of ['sleeps', 'reads'])
    mistake(`marking a mail as sent before it ${waits} and sends`, `crash while ${name} ${waits}`, {
      setup: () => ({ isMarked: false, isSent: false }),
      handler: (dure, mail, isFixed) => async () => {
        if (mail.isMarked) return
        if (!isFixed) mail.isMarked = true
        await (waits === 'sleeps' ? dure.sleep(500) : dure.keyspace('templates').get('welcome'))
        mail.isSent = true
        mail.isMarked = true
      },
      isRight: ({ isSent }) => isSent,
    })

  mistake('an external write without a fencing token', `pause past the lease while ${name} sleeps`, {
    setup: () => ({ latestPrice: 0, shownPrice: 0, token: 0 }),
    handler:
      (dure, shop, isFixed) =>
      async ({ token }) => {
        const price = ++shop.latestPrice
        await dure.sleep(500)
        if (isFixed && token < shop.token) return
        shop.token = token
        shop.shownPrice = price
      },
    isRight: ({ latestPrice, shownPrice }) => shownPrice === latestPrice,
  })

  mistake('a flag that only finally clears', `crash while ${name} sleeps`, {
    setup: () => ({ busyToken: 0, isImported: false }),
    handler:
      (dure, importer, isFixed) =>
      async ({ token, signal }) => {
        if (importer.busyToken > (isFixed ? token : 0)) return
        importer.busyToken = token
        try {
          // Like a real client, this call ends when its signal is aborted.
          await Promise.race([dure.sleep(500), once(signal, 'abort')])
          signal.throwIfAborted()
          importer.isImported = true
        } finally {
          if (importer.busyToken === token) importer.busyToken = 0
        }
      },
    isRight: ({ isImported }) => isImported,
  })
})

test('a handler that polls gets faults at its first 20 waits', async () => {
  const { boundaries } = await crashTest({
    ...QUICK,
    faults: ['crash-before'],
    app: (dure) =>
      dure.queue('q').work(async () => {
        for (let polls = 0; polls < 50; polls++) await dure.sleep(10)
      }),
    run: async (dure) => (await dure.queue('q').add(1)).result(),
    check: async (dure) => (await dure.queue('q').count()).failed === 0,
  })
  expect(boundaries).toBe(2 + 20)
})
