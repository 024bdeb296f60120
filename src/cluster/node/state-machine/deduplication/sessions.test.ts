import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { sessionId } from '../../../../foundation/ids.ts'
import { commit, endSession, Machine, openSession, put } from '../testing/machine.ts'
import { Sessions } from './sessions.ts'

test('a session that its client ended is gone, after a crash too, and nothing of it runs again', () => {
  const machine = new Machine()
  machine.apply(openSession())
  const write = commit({ session: sessionId(1), sequence: 1, lowWater: 1, operations: [put('a', '1')] })
  machine.apply(write)
  machine.flush()
  expect(machine.apply(endSession(1))).toEqual({ kind: 'session-ended', existed: true })
  expect(machine.apply(endSession(1))).toEqual({ kind: 'session-ended', existed: false })
  machine.flush()
  machine.crash()
  expect(machine.machine.sessionCount).toBe(0)
  expect(machine.apply({ ...write, operations: [put('a', '2')] })).toEqual({ kind: 'session-expired' })
  expect(machine.read('a')).toBe('1')
})

test('when as many sessions are there as may be, one that ends makes room', () => {
  const sessions = new Sessions()
  let count = 0
  while (sessions.open(sessionId(count + 1), 0, 3)) count++
  expect(count).toBe(100_000)
  for (let id = 2; id <= count; id++) sessions.before(sessionId(id), 1, 1, 1)
  expect(sessions.end(sessionId(77))).toBe(true)
  expect(sessions.open(sessionId(count + 1), 0, 3)).toBe(true)
  expect(sessions.open(sessionId(count + 2), 0, 3)).toBe(false)

  // At the session limit, a session that has been idle for more than a minute is evicted to make room.
  expect(sessions.open(sessionId(count + 2), 60_000, 3)).toBe(false)
  expect(sessions.open(sessionId(count + 2), 60_001, 2), 'as members of an older version do').toBe(false)
  expect(sessions.open(sessionId(count + 2), 60_001, 3)).toBe(true)
  expect(sessions.size).toBe(count)
  expect(sessions.before(sessionId(1), 1, 1, 60_001)).toEqual({ kind: 'session-expired' })
})

test('the same sessions make way on a node that restarted as on the others', () => {
  const sessions = new Sessions()
  let count = 0
  while (sessions.open(sessionId(count + 1), 0, 3)) count++
  // Use session 1 again, so that it has the same timestamp as session 2 but is the more recently used.
  sessions.before(sessionId(1), 1, 1, 0)
  for (let id = 3; id <= count; id++) sessions.before(sessionId(id), 1, 1, 1)

  const machine = new Machine()
  const restarted = new Sessions()
  restarted.load(machine.tableOf(sessions.writeDirty()))
  for (const copy of [sessions, restarted]) expect(copy.open(sessionId(count + 1), 60_001, 3)).toBe(true)
  const areThere = [1, 2, 3].map((id) =>
    [sessions, restarted].map((copy) => copy.before(sessionId(id), 1, 1, 60_001) === undefined),
  )
  expect(areThere).toEqual([
    [false, false],
    [false, false],
    [true, true],
  ])
})

const steps = fc.array(
  fc.record({ action: fc.constantFrom('open', 'use', 'end'), session: fc.nat(20), passMs: fc.nat(40) }),
  { maxLength: 60 },
)

test('opening a session evicts exactly the sessions that were idle for too long', async () => {
  await fc.assert(
    fc.property(steps, (taken) => {
      const idleMsMax = 100
      const sessions = new Sessions(idleMsMax)
      const usedMs = new Map<number, number>()
      let nowMs = 0
      let last = 0
      for (const { action, session, passMs } of taken) {
        nowMs += passMs
        if (action === 'open') {
          for (const [id, ms] of usedMs) if (nowMs - ms > idleMsMax) usedMs.delete(id)
          sessions.open(sessionId(++last), nowMs, 3)
          usedMs.set(last, nowMs)
        } else if (action === 'end') {
          expect(sessions.end(sessionId(session))).toBe(usedMs.delete(session))
        } else {
          const isLive = usedMs.has(session) && nowMs - usedMs.get(session)! <= idleMsMax
          const answer = sessions.before(sessionId(session), 1, 1, nowMs)
          expect(answer?.kind).toBe(isLive ? undefined : 'session-expired')
          if (isLive) usedMs.set(session, nowMs)
          else usedMs.delete(session)
        }
        expect(sessions.size).toBe(usedMs.size)
      }
    }),
  )
})

test('a session that was opened in another log begins with its first command, and never again once it was forgotten', () => {
  const idleMs = 1_000
  const sessions = new Sessions(idleMs, true)
  const done = { kind: 'lease-ended', existed: true } as const
  expect(sessions.before(sessionId(7), 5, 5, 0)).toBeUndefined()
  sessions.remember(sessionId(7), 5, done)
  expect(sessions.before(sessionId(7), 5, 5, idleMs), 'a retry').toEqual(done)
  expect(sessions.before(sessionId(7), 5, 5, 3 * idleMs)).toEqual({ kind: 'session-expired' })
  const restarted = new Sessions(idleMs, true)
  restarted.load(new Machine().tableOf(sessions.writeDirty()))
  for (const copy of [sessions, restarted]) {
    expect(copy.before(sessionId(7), 5, 5, 3 * idleMs)).toEqual({ kind: 'session-expired' })
    expect(copy.before(sessionId(8), 1, 1, 3 * idleMs), 'another one of the same client').toBeUndefined()
  }
})
