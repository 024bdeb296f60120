import { setTimeout as realSleep } from 'node:timers/promises'
import { afterAll, beforeAll, describe, test } from 'vitest'
import { type TestDure, testDure } from '../../src/entries/testing.ts'
import { cases } from '../../src/ports/key-value/conformance/cases.ts'
import { checkObservedHistory } from '../../src/proof/conformance/check-observed-history.ts'
import { TestProcess } from '../../src/proof/test-dure/test-process.ts'
import { TestWorld } from '../../src/proof/test-dure/test-world.ts'
import { around, aroundSuite } from '../support/block-suites/around-suite.ts'
import { blobSuite } from '../support/block-suites/blob-suite.ts'
import { cacheSuite } from '../support/block-suites/cache-suite.ts'
import { getManySuite } from '../support/block-suites/get-many-suite.ts'
import { indexSuite } from '../support/block-suites/index-suite.ts'
import { limiterSuite } from '../support/block-suites/limiter-suite.ts'
import { queueSuite } from '../support/block-suites/queue-suite.ts'
import { scheduleSuite } from '../support/block-suites/schedule-suite.ts'
import { topicSuite } from '../support/block-suites/topic-suite.ts'

describe('the store of testDure passes the conformance cases', () => {
  test.for(cases)('$name', async ({ run }) => {
    const world = new TestWorld({})
    const processes: TestProcess[] = []
    const sleep = async (ms: number): Promise<void> => void (await world.runUntil(world.clock.nowMs + ms))
    try {
      await run({
        prefix: 'case/',
        open: async () => {
          processes.push(new TestProcess(world, { name: 'client', logger: undefined }))
          return processes.at(-1)!.store
        },
        clock: { nowMs: () => world.clock.nowMs, sleep },
        abandon: async (store) => {
          for (const lease of processes.find((each) => each.store === store)!.store.leases) {
            lease.unpin(false)
            lease.abandon()
          }
        },
        disturb: () => sleep(3_000),
        checkHistory: checkObservedHistory,
      })
    } finally {
      world.close()
    }
  })
})

describe('testDure passes the suites of the blocks', () => {
  const TICK_MS = 10
  let dure: TestDure
  let isOpen = true
  let ticking: Promise<void>
  beforeAll(async () => {
    dure = await testDure({ around, realWaitMs: 0, logger: { warn() {}, error() {} } })
    // The suites wait in real time, so the clock follows it.
    ticking = (async () => {
      while (isOpen) await Promise.all([dure.advance(TICK_MS), realSleep(TICK_MS)])
    })()
  })
  afterAll(async () => {
    isOpen = false
    await ticking
    await dure.close()
  })
  queueSuite(() => [dure, dure])
  limiterSuite(() => [dure, dure])
  cacheSuite(() => [dure, dure])
  aroundSuite(() => dure)
  indexSuite(() => [dure, dure])
  getManySuite(() => [dure, dure])
  describe('blobs', () => blobSuite(() => [dure, dure]))
  scheduleSuite(() => [dure, dure])
  topicSuite(() => dure)
})
