import { expect, test, vi } from 'vitest'
import { inVirtualTime } from '../../src/blocks/core/testing/in-virtual-time.ts'
import { kindOf } from '../../src/blocks/queue/job-rows.ts'
import { Dure } from '../../src/entries/index.ts'
import { openRelease, previousRelease } from '../support/releases/release.ts'

const KEYS = 60
const JOBS = [0, 1, 2]

test("workers of the previous release and today keep a key's limit and order when a job follows its only one", async () => {
  const released = await openRelease(previousRelease).load()
  await inVirtualTime(async ({ start, sleep, runtime }) => {
    const options = { perKey: { concurrency: 1 } }
    const delay = (maxMs: number): Promise<void> => sleep(maxMs * runtime.random.next())
    const histories = Array.from({ length: KEYS }, (): string[] => [])
    const seen = { released: 0, today: 0, finalCompletions: 0, refusedFinalCompletions: 0 }
    for (const [name, Client] of [
      ['today', Dure],
      ['released', released.Dure],
    ] as const) {
      const { store } = start()
      const [commit, claim] = [store.commit.bind(store), store.claim.bind(store)]
      vi.spyOn(store, 'claim').mockImplementation((...args) => delay(8).then(() => claim(...args)))
      vi.spyOn(store, 'commit').mockImplementation(async (request, callOptions) => {
        await delay(8)
        const result = await commit(request, callOptions)
        // Only the completion of a key's only job compares a notice.
        if (request.comparisons?.some(({ key }) => kindOf(key) === 'new'))
          seen[result.committed ? 'finalCompletions' : 'refusedFinalCompletions']++
        return result
      })
      await new Client(store, runtime).queue<number>('jobs', options).work(
        async ({ key, data }) => {
          const history = histories[Number(key)]!
          history.push(`start ${data}`)
          await delay(30)
          history.push(`end ${data}`)
          seen[name]++
        },
        { concurrency: 5 },
      )
    }
    const queue = start().dure.queue<number>('jobs', options)
    for (const key of histories.keys()) {
      for (const job of JOBS) {
        await queue.add(job, { key: String(key) })
        await delay(60)
      }
    }
    await sleep(1_000)
    for (const history of histories)
      expect(history).toEqual(JOBS.flatMap((job) => [`start ${job}`, `end ${job}`]))
    for (const [name, count] of Object.entries(seen)) expect(count, name).toBeGreaterThan(5)
  })
})
