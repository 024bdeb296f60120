import { getMaxListeners } from 'node:events'
import { expect, test } from 'vitest'
import { ReferenceModel } from '../../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../../ports/key-value/reference/reference-store.ts'
import { nodeTime } from '../../../runtime/node/node-time.ts'
import { Locks } from '../../lock/lock.ts'
import { ClaimSession } from './claim-session.ts'

test('any number of claims may listen to the signal of their process', async () => {
  const { clock, timer } = nodeTime
  const store = new ReferenceStore(new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer }))
  const session = new ClaimSession({ store, runtime: nodeTime })
  const { lease } = await session.open()
  expect(getMaxListeners(lease.signal)).toBe(0)
  await session.close()
})

test('a session that only locks use ends when it is idle, and never while it has claims', async () => {
  const { clock, timer } = nodeTime
  const store = new ReferenceStore(new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer }))
  let nowMs = 0
  let fire = (): void => {}
  const statisticsTimer = (_: number, callback: () => void) => {
    fire = callback
    return { cancel: () => {} }
  }
  const runtime = { ...nodeTime, clock: { ...clock, monotonicMs: () => nowMs }, statisticsTimer }
  const session = new ClaimSession({ store, runtime })
  const locks = new Locks({ store, runtime }, session)
  const isOpenAfter = (ms: number): boolean => {
    nowMs += ms
    fire()
    return session.current !== undefined
  }
  const lease = await locks.run('a', () => session.current!.lease)
  expect(isOpenAfter(29_000)).toBe(true)
  expect(await locks.run('a', () => isOpenAfter(60_000))).toBe(true)
  expect(isOpenAfter(30_000)).toBe(false)
  await expect.poll(() => lease.signal.aborted).toBe(true)

  await locks.run('a', () => {})
  await session.open()
  expect(isOpenAfter(60_000)).toBe(true)
  await session.close()
})
