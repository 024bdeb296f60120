import { expect, test } from 'vitest'
import { SqlSession } from './sql-sessions.ts'

const at = (place: number, epoch = 1) => ({ epoch, at: BigInt(place) })
const ONLY_THE_PRIMARY = at(0, 0)
/** The session as the visitor's next request would see it. */
const carried = (session: SqlSession) => new SqlSession(session.toString())
const positions = (session: SqlSession) => ['a', 'b'].map((clone) => carried(session).position('shop', clone))

test('after a write on a clone the other one is asked once, and then both positions count', () => {
  let session = new SqlSession()
  session.recordWrite('shop', at(900), 'a')
  session.recordWrite('shop', at(5), 'b')
  expect(positions(session)).toEqual([ONLY_THE_PRIMARY, at(5)])
  session = carried(session)
  // The primary reports position 890, because its asynchronous commit at 900 has not been flushed yet.
  session.recordRead('shop', at(890), 'a')
  expect(session.isChanged).toBe(true)
  expect(positions(session)).toEqual([at(900), at(5)])
})

test('an answer of one clone does not end the doubt about a write on the other one', () => {
  const session = new SqlSession()
  session.recordWrite('shop', at(900), 'a')
  session.markInDoubt('shop')
  session.recordRead('shop', at(5), 'b')
  expect(positions(session)).toEqual([ONLY_THE_PRIMARY, at(5)])
})

test('a session that has read from a promoted server does not go back to the replicas of the old one', () => {
  const session = new SqlSession()
  session.recordWrite('shop', at(900), 'a')
  session.recordRead('shop', at(800, 2), 'b')
  expect(positions(session)).toEqual([ONLY_THE_PRIMARY, at(800, 2)])
})

test('cookies of a release that knew no instances are understood, and it understands ours', () => {
  expect(positions(new SqlSession('shop.1.p0'))).toEqual([ONLY_THE_PRIMARY, ONLY_THE_PRIMARY])
  const session = new SqlSession()
  session.recordWrite('shop', at(900), 'a')
  expect(session.toString().split('~')).toContain('shop.1.p0')
})

test('a session that has met too many servers for a cookie keeps its writes', () => {
  const session = new SqlSession()
  for (let i = 0; i < 1_000; i++) session.recordWrite('shop', at(i), `server${i}`)
  expect(carried(session).position('shop', 'server999')).toEqual(at(999))
  for (let i = 0; i < 1_000; i++) session.recordRead('shop', at(i), `server${i}`)
  expect(carried(session).position('shop', 'server999')).toEqual(ONLY_THE_PRIMARY)
})
