import { expect, test } from 'vitest'
import { Probe, type ProbeQueries } from './probe.ts'
import { SpeculativeReads } from './speculative-reads.ts'

const never = new Promise<never>(() => {})
const silent = () => new Probe({} as ProbeQueries, () => never)
const answerAt = (at: bigint | undefined) => Promise.resolve({ at, result: ['row'] })

test('rows count only if the replica had the write before the read', async () => {
  const probe = silent()
  const early = new SpeculativeReads(probe)
  expect(await early.validate(answerAt(6n), 7n, 50)).toBe('again')
  expect(await early.validate(answerAt(undefined), 7n, 50)).toBe('again')
  expect(await early.validate(answerAt(7n), 7n, 50)).toEqual(['row'])
  expect([probe.hasReplayed(7n), probe.hasReplayed(8n)]).toEqual([true, false])
})

test('a read does not wait for a silent replica', async () => {
  expect(await new SpeculativeReads(silent()).validate(never, 7n, 11)).toBe('too-old')
})

test('a replica that always lags gets few speculative reads, and gets more again once it has caught up', async () => {
  const early = new SpeculativeReads(silent())
  const sentEarly = async (at: bigint) => {
    let count = 0
    for (let i = 0; i < 2_000; i++) {
      if (!early.shouldSpeculate(50)) continue
      await early.validate(answerAt(at), 7n, 50)
      count++
    }
    return count
  }
  expect(await sentEarly(6n)).toBe(10)
  expect(await sentEarly(7n)).toBeGreaterThan(1_900)
})
