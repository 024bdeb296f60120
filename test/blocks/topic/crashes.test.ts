import { expect, test } from 'vitest'
import { inVirtualTime } from '../../../src/blocks/core/testing/in-virtual-time.ts'
import { recordingLogger } from '../../../src/blocks/core/testing/recording-logger.ts'
import { internal } from '../../../src/foundation/internal.ts'
import { HOUR, MINUTE, range } from '../../support/virtual-dure.ts'

const never = (): Promise<never> => new Promise(() => {})

test.for([
  [{}, 5],
  [{ attempts: 5 }, 6],
  [{ attempts: 3, crashes: 2 }, 6],
  [{ retryForMs: HOUR, crashes: 0 }, 4],
  [{ retryForMs: HOUR, crashes: 7 }, 8],
] as const)('with %j, an event that crashes every member runs %i times', ([options, expected]) =>
  inVirtualTime(async ({ start, sleep }) => {
    const topic = start().dure.topic('videos')
    await topic.publish('corrupt')
    let runs = 0
    for (const _ of range(10)) {
      // Suspects take turns for each runtime, so each process gets its own.
      const { dure, kill } = start({ logger: recordingLogger() }, {})
      const crash = () => {
        runs++
        kill()
        return never()
      }
      await dure.topic('videos').subscribe('encode', crash, options)
      await sleep(MINUTE)
      kill()
    }
    expect(runs).toBe(expected)
    expect(await Array.fromAsync(topic.deadLetters('encode'))).toMatchObject([{ runs }])
  }),
)

test.for([
  [{ attempts: 1 }, 1],
  [{ attempts: 1, crashes: 1 }, 2],
  [{ attempts: 3, crashes: 2 }, 5],
  [{}, 5],
  [{ retryForMs: HOUR, crashes: 0 }, 1],
  [{ retryForMs: HOUR, crashes: 7 }, 8],
] as const)('with %j, an event whose remote lease always ends runs %i times', ([options, expected]) =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure } = start({ logger: recordingLogger() })
    await dure.topic('videos').publish('corrupt')
    const poll = { limit: 1, waitMs: 20_000, leaseMs: 1_000 }
    let runs = 0
    for (const _ of range(10)) {
      runs += (await dure[internal].remoteConsumers.receive('videos', 'encode', options, poll)).length
      await sleep(5_000)
    }
    expect(runs).toBe(expected)
    expect(await Array.fromAsync(dure.topic('videos').deadLetters('encode'))).toMatchObject([{ runs }])
  }),
)

test.for([
  [1, 1_000],
  [2, 31_000],
] as const)('after %i kills, mails wait for at most one export', ([kills, waitMs]) =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure } = start({}, {})
    const [exports, mails] = [dure.topic('exports'), dure.topic('mails')]
    for (const number of range(20)) await exports.publish(number)
    await mails.publish('old')
    for (const _ of range(kills)) {
      const killed = start({}, {})
      await killed.dure.topic('exports').subscribe('g', never, { retryForMs: HOUR, concurrency: 20 })
      await killed.dure.topic('mails').subscribe('g', never, { retryForMs: HOUR })
      await sleep(1_000)
      killed.kill()
      await sleep(MINUTE)
    }
    await exports.subscribe('g', () => sleep(30_000), { retryForMs: HOUR, concurrency: 20 })
    await sleep(1_000)
    const sent: unknown[] = []
    await mails.subscribe('g', ({ data }) => sent.push(data), { retryForMs: HOUR })
    await mails.publish('new')
    await sleep(waitMs)
    expect(sent.sort()).toEqual(['new', 'old'])
  }),
)
