import { expect, test } from 'vitest'
import { type NodeId, nodeId } from '../../foundation/ids.ts'
import { type ReadPlan, ReadRound } from './read-round.ts'
import type { ReplicaValue } from './replica-value.ts'
import type { RoundEffect, RoundEvent, RoundPlan } from './round.ts'
import { WriteRound } from './write-round.ts'

const [a, b, c, d, e] = [1, 2, 3, 4, 5].map(nodeId) as [NodeId, NodeId, NodeId, NodeId, NodeId]
const copy = (stamp: number, writer = a): ReplicaValue => ({ stamp, writer, value: new Uint8Array(0) })
const silent = (from: NodeId, isSent = true): RoundEvent => ({ type: 'silent', from, isSent })

/** A short description of each effect, such as `read 2`. */
const told = (effects: readonly RoundEffect[]): string =>
  effects
    .map((effect) => {
      if (effect.type === 'read') return `read ${effect.to}`
      if (effect.type === 'write') return `write ${effect.copy.stamp} to ${effect.to}`
      if (effect.type === 'done') return `done ${effect.copy?.stamp ?? 'nothing'}`
      return `failed ${effect.isUnknown ? 'unknown' : 'for certain'}`
    })
    .join(', ')

const overlapping: RoundPlan = { homes: [a, b, c], substitutes: [], needed: 2 }

function write(plan: RoundPlan, own = copy(10)) {
  const round = new WriteRound(plan, own, (late, than) => ({ ...late, stamp: than.stamp + 1 }))
  const started = told(round.start())
  const written = (from: NodeId, stamp: number, held = copy(stamp)): string =>
    told(round.step({ type: 'written', from, written: copy(stamp), held }))
  return { started, written, step: (event: RoundEvent) => told(round.step(event)) }
}

test('a write is done when enough nodes have it, and is sent to all', () => {
  const round = write(overlapping)
  expect(round.started).toBe('write 10 to 1, write 10 to 2, write 10 to 3')
  expect(round.written(b, 10)).toBe('')
  expect(round.written(c, 10)).toBe('done 10')
  expect(round.written(a, 10)).toBe('')
})

test('a write that comes after a newer one, because a clock is behind, gets a new timestamp', () => {
  const round = write(overlapping)
  round.written(a, 10)
  expect(round.written(b, 10, copy(40, b))).toBe('write 41 to 1, write 41 to 2, write 41 to 3')
  expect(round.written(c, 10), 'an answer to the write before').toBe('')
  round.written(b, 41)
  expect(round.written(c, 41)).toBe('done 41')
})

test('substitutes take a write for homes that are away, and only as many as are needed', () => {
  const round = write({ homes: [a, b, c], substitutes: [d, e], needed: 2 })
  expect(round.step(silent(a))).toBe('')
  expect(round.step(silent(b))).toBe('write 10 to 4')
  round.written(c, 10)
  expect(round.written(d, 10)).toBe('done 10')
})

test('a write fails for certain only when no node can have got it', () => {
  const unsent = write(overlapping)
  unsent.step(silent(a, false))
  expect(unsent.step(silent(b, false)), 'the third node may have it').toBe('failed unknown')
  const alone = write({ ...overlapping, needed: 1 })
  alone.step(silent(a, false))
  alone.step(silent(b, false))
  expect(alone.step(silent(c, false))).toBe('failed for certain')
})

function read(plan: Partial<ReadPlan>) {
  const round = new ReadRound({ ...overlapping, repairsFirst: true, allowsPartialQuorum: false, ...plan })
  const started = told(round.start())
  const found = (from: NodeId, held?: ReplicaValue): string =>
    told(round.step({ type: 'found', from, copy: held }))
  return { started, found, step: (event: RoundEvent) => told(round.step(event)) }
}

test('a read asks as many nodes as must answer, and others in place of silent and slow ones', () => {
  const round = read({})
  expect(round.started).toBe('read 1, read 2')
  expect(round.step({ type: 'slow' })).toBe('read 3')
  round.found(a, copy(10))
  expect(round.found(c, copy(10))).toBe('done 10')
  const cut = read({})
  expect(cut.step(silent(b))).toBe('read 3')
  cut.found(a, copy(10))
  expect(cut.step(silent(c))).toBe('failed for certain')
})

test('no reader sees a value that the next reader may miss: stale replicas are repaired first', () => {
  const round = read({})
  round.found(a, copy(10))
  expect(round.found(b, copy(20))).toBe('write 20 to 1')
  expect(round.step({ type: 'written', from: a, written: copy(20), held: copy(20) })).toBe('done 20')
  const quick = read({ repairsFirst: false })
  quick.found(a, undefined)
  expect(quick.found(b, copy(20))).toBe('write 20 to 1, done 20')
})

test('where values merge, few answers are better than none', () => {
  const round = read({ allowsPartialQuorum: true })
  round.found(a, copy(10))
  round.step(silent(b))
  expect(round.step(silent(c))).toBe('done 10')
})

test('a substitute without the key knows nothing of it', () => {
  const round = read({ substitutes: [d, e], needed: 1, repairsFirst: false })
  for (const home of [a, b]) round.step(silent(home))
  expect(round.step(silent(c))).toBe('read 4')
  expect(round.found(d)).toBe('read 5')
  expect(round.found(e, copy(10))).toBe('done 10')
})
