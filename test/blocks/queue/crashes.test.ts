import { expect, test } from 'vitest'
import { inVirtualTime } from '../../../src/blocks/core/testing/in-virtual-time.ts'
import { recordingLogger } from '../../../src/blocks/core/testing/recording-logger.ts'
import { internal } from '../../../src/foundation/internal.ts'
import { HOUR, MINUTE, range } from '../../support/virtual-dure.ts'

const never = (): Promise<never> => new Promise(() => {})

const limits = [
  [{ attempts: 1 }, 1],
  [{ attempts: 1, crashes: 1 }, 2],
  [{ attempts: 3, crashes: 2 }, 5],
  [{ retryForMs: HOUR }, 5],
  [{ retryForMs: HOUR, attempts: 2 }, 2],
  [{ retryForMs: HOUR, crashes: 0 }, 1],
  [{ retryForMs: HOUR, crashes: 7 }, 8],
] as const

test.for(limits)('with %j, a job that crashes every worker runs %i times', ([options, expected]) =>
  inVirtualTime(async ({ start, sleep }) => {
    const queue = start().dure.queue('videos')
    const { id } = await queue.add('corrupt')
    let runs = 0
    for (const _ of range(10)) {
      // Suspects take turns for each runtime, so each process gets its own.
      const { dure, kill } = start({ logger: recordingLogger() }, {})
      await dure.queue('videos').work(() => {
        runs++
        kill()
        return never()
      }, options)
      await sleep(MINUTE)
      kill()
    }
    expect(runs).toBe(expected)
    const error = expect.stringContaining('stopped responding')
    expect(await queue.get(id).state()).toMatchObject({ state: 'failed', runs, error })
  }),
)

test.for(limits)('with %j, a job whose remote lease always ends runs %i times', ([options, expected]) =>
  inVirtualTime(async ({ start, sleep }) => {
    const queue = start({ logger: recordingLogger() }).dure.queue('videos')
    const { id } = await queue.add('corrupt')
    let runs = 0
    for (const _ of range(10)) {
      runs += (await queue.remote.claim({ ...options, leaseMs: 1_000, waitMs: 20_000 })).length
      await sleep(2_000)
    }
    expect(runs).toBe(expected)
    expect(await queue.get(id).state()).toMatchObject({ state: 'failed', runs })
  }),
)

test('an allowed crash uses no attempt, and a failure still does', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const [doomed, { dure }] = [start(), start({ logger: recordingLogger() })]
    const options = { attempts: 2, crashes: 1 }
    const { id } = await dure.queue('index').add(0)
    await doomed.dure.queue('index').work(never, options)
    await sleep(1_000)
    doomed.kill()
    const seen: unknown[] = []
    await dure.queue('index').work(({ attempt, isLastAttempt }) => {
      seen.push([attempt, isLastAttempt])
      throw new Error('a bug')
    }, options)
    await sleep(MINUTE)
    expect(seen).toEqual([
      [1, false],
      [2, true],
    ])
    expect(await dure.queue('index').get(id).state()).toMatchObject({ state: 'failed', attempts: 2, runs: 3 })
  }))

test.for([
  [{ attempts: 2 }, 31_000],
  [{ attempts: 1, crashes: 1 }, 1_000],
  [{ retryForMs: HOUR }, 1_000],
] as const)('with %j, one kill does not make mails wait for the exports', ([options, interruptedMs]) =>
  inVirtualTime(async ({ start, sleep }) => {
    const [killed, { dure }] = [start(), start()]
    const [exports, mails] = [dure.queue('exports'), dure.queue<string, string>('mails')]
    await exports.addMany(range(20))
    const interrupted = await mails.add('old')
    await killed.dure.queue('exports').work(never, { ...options, concurrency: 20 })
    await killed.dure.queue('mails').work(never, options)
    await sleep(1_000)
    killed.kill()
    await sleep(MINUTE)
    await exports.work(() => sleep(30_000), { ...options, concurrency: 20 })
    await sleep(1_000)
    await mails.work(() => 'sent', options)
    // On its last attempt, the interrupted mail still runs apart from the exports, but waits for only one of them.
    for (const mail of [interrupted, await mails.add('new')]) await mail.result({ waitMs: interruptedMs })
  }),
)

test('a job that has started does not expire after an allowed crash', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const [doomed, { dure }] = [start(), start()]
    const queue = dure.queue<number, string>('index')
    const { id } = await queue.add(0, { expiresInMs: 5_000 })
    await doomed.dure.queue('index').work(never, { crashes: 1 })
    await sleep(1_000)
    doomed.kill()
    await queue.work(() => 'built', { crashes: 1 })
    await sleep(MINUTE)
    expect(await queue.get(id).state()).toMatchObject({ state: 'done', runs: 2 })
  }))

test.for([
  ['its queue', {}, { perSecond: 1 }],
  ['its key', { key: () => 'k', perKey: { perSecond: 1 } }, {}],
] as const)('a suspect that has waited for its turn keeps the rate limit of %s', ([, limits, options]) =>
  inVirtualTime(async ({ start, sleep }) => {
    const [killed, { dure }] = [start(), start()]
    const queue = dure.queue<string>('calls', limits)
    await queue.addMany(['suspect', 'suspect', 'suspect'])
    await killed.dure.queue('calls', limits).work(never, { concurrency: 3 })
    await sleep(5_000)
    killed.kill()
    await sleep(MINUTE)
    await queue.addMany(range(30).map(() => 'backlog'))
    const starts: { data: string; atMs: number }[] = []
    await queue.work(
      async ({ data }) => {
        starts.push({ data, atMs: dure[internal].context.runtime.clock.monotonicMs() })
        if (data === 'suspect') await sleep(4_500)
      },
      { ...options, attempts: 2, concurrency: 5 },
    )
    await sleep(MINUTE)
    const gapsMs = starts.slice(1).map(({ atMs }, at) => atMs - starts[at]!.atMs)
    expect(gapsMs).toHaveLength(32)
    expect(Math.min(...gapsMs)).toBeGreaterThan(990)
    // The backlog does not starve the suspects.
    expect(starts.findLastIndex(({ data }) => data === 'suspect')).toBeLessThan(20)
  }),
)
