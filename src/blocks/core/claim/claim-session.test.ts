import { getMaxListeners } from 'node:events'
import { expect, test } from 'vitest'
import { keepAliveAge } from '../../../ports/key-value/keep-alive-age.ts'
import { Locks } from '../../lock/lock.ts'
import { inVirtualTime } from '../testing/in-virtual-time.ts'
import { ClaimSession } from './claim-session.ts'

test('any number of claims may listen to the signal of their process', () =>
  inVirtualTime(async ({ start, runtime }) => {
    const { store } = start()
    const session = new ClaimSession({ store, runtime })
    const { lease } = await session.open()
    expect(getMaxListeners(lease.signal)).toBe(0)
    await session.close()
  }))

test('a session that only locks use ends when it is idle, and never while it has claims', () =>
  inVirtualTime(async ({ start, runtime, retry }) => {
    const { store } = start()
    let nowMs = 0
    let fire = (): void => {}
    const statisticsTimer = (_: number, callback: () => void) => {
      fire = callback
      return { cancel: () => {} }
    }
    const clock = { ...runtime.clock, monotonicMs: () => nowMs }
    const context = { store, runtime: { ...runtime, clock, statisticsTimer } }
    const session = new ClaimSession(context)
    const locks = new Locks(context, session)
    const isOpenAfter = (ms: number): boolean => {
      nowMs += ms
      fire()
      return session.current !== undefined
    }
    const lease = await locks.run('a', () => session.current!.lease)
    expect(isOpenAfter(29_000)).toBe(true)
    expect(await locks.run('a', () => isOpenAfter(60_000))).toBe(true)
    expect(isOpenAfter(30_000)).toBe(false)
    await retry(() => expect(lease.signal.aborted).toBe(true))

    await locks.run('a', () => {})
    await session.open()
    expect(isOpenAfter(60_000)).toBe(true)
    await session.close()
  }))

test('an overdue keep-alive counts as an outage, although the lease survives', () =>
  inVirtualTime(async ({ start, runtime, sleep }) => {
    const session = new ClaimSession({ store: start().store, runtime })
    const { lease } = await session.open()
    const graceAfter = async (ageMs: number, durationMs: number): Promise<number> => {
      Object.assign(lease, { [keepAliveAge]: () => ageMs })
      await sleep(durationMs)
      return session.outageGraceMs
    }
    expect(await graceAfter(5_000, 2_000)).toBe(0)
    expect(await graceAfter(6_000, 2_000)).toBeGreaterThanOrEqual(8_000)
    expect(await graceAfter(0, 9_000)).toBe(0)
    await session.close()
  }))
