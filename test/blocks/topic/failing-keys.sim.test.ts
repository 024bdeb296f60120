import { expect, test, vi } from 'vitest'
import { inVirtualTime, type Processes } from '../../../src/blocks/core/testing/in-virtual-time.ts'
import { recordingLogger } from '../../../src/blocks/core/testing/recording-logger.ts'
import { GROUP_LIMITS } from '../../../src/blocks/topic/group/group-limits.ts'
import { fail, MINUTE, range } from '../../support/virtual-dure.ts'

const options = { key: String }

/** Starts a member whose handler fails for every key but `good…`, after `failMs`. */
async function join({ start, sleep }: Processes, { failMs = 0, concurrency = 1 } = {}) {
  const logger = recordingLogger()
  const { dure, store, kill } = start({ logger })
  const topic = dure.topic<string>('readings', options)
  const counts = { good: 0, failures: 0, writtenBytes: 0 }
  const commit = store.commit.bind(store)
  store.commit = (transaction, call) => {
    for (const operation of transaction.operations)
      if (operation.kind === 'put') counts.writtenBytes += operation.value.length
    return commit(transaction, call)
  }
  const handle = async ({ key }: { key: string }): Promise<void> => {
    if (key.startsWith('good')) return void counts.good++
    counts.failures++
    if (failMs > 0) await sleep(failMs)
    fail('unknown device')
  }
  await topic.subscribe('store', handle, { concurrency })
  return { dure, kill, logger, topic, counts }
}

async function publish({ start }: Processes, keys: readonly string[]): Promise<void> {
  const topic = start().dure.topic<string>('readings', options)
  for (let at = 0; at < keys.length; at += 1_000)
    await Promise.all(keys.slice(at, at + 1_000).map((key) => topic.publish(key)))
}

test.for([
  ['10,000 failing keys', range(10_000).map((i) => `bad-${i}`), 10_000],
  ['one failing key with a long backlog', range(30_000).map(() => 'bad'), 1],
] as const)(
  'healthy keys are not held back by %s, also after a restart',
  { timeout: 300_000 },
  ([, keys, failing]) =>
    inVirtualTime(async (processes) => {
      const { sleep } = processes
      await publish(processes, keys)
      for (const end of ['close', 'kill', 'close']) {
        const { dure, kill, logger, topic, counts } = await join(processes)
        await processes.eventually(async () => (await topic.groups())[0]!.processes[0]?.share, 16)
        for (const count of [1, 2, 3]) {
          await publish(processes, ['good'])
          await sleep(200)
          expect(counts.good).toBe(count)
        }
        await sleep(11_000)
        expect(await topic.groups()).toMatchObject([{ failing, deadLetters: 0 }])
        // A failure writes its own row. The checkpoints list each failing key a few times.
        expect(counts.writtenBytes).toBeLessThan(400 * counts.failures + 100 * failing + 20_000)
        expect(logger.entries.length).toBeLessThan(25)
        if (end === 'close') await dure.close()
        else kill()
        if (end === 'kill') await sleep(2 * MINUTE)
      }
    }),
)

test.for([1, 8])('slow retries leave a healthy key its share of a concurrency of %i', (concurrency) =>
  inVirtualTime(async (processes) => {
    await publish(
      processes,
      range(100).map((i) => `bad-${i}`),
    )
    const { counts } = await join(processes, { failMs: 30_000, concurrency })
    await processes.sleep(120 * MINUTE)
    const { failures } = counts
    await publish(
      processes,
      range(1_000).map(() => 'good'),
    )
    await processes.sleep(61_000)
    expect(counts.good).toBe(1_000)
    await processes.sleep(MINUTE)
    expect(counts.failures).toBeGreaterThan(failures)
  }),
)

test('a member with too many failing keys stops reading, and health() says so', () =>
  inVirtualTime(async (processes) => {
    using _limit = vi.spyOn(GROUP_LIMITS, 'keys', 'get').mockReturnValue(20)
    await publish(
      processes,
      range(30).map((i) => `bad-${i}`),
    )
    const { dure, topic } = await join(processes)
    await processes.sleep(1_000)
    expect(await topic.groups()).toMatchObject([{ failing: 20 }])
    expect((await dure.health()).workers).toMatchObject([{ warning: expect.stringContaining('20 keys') }])
  }))
