import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { temporaryDirectory } from '../../test/support/temporary-directory.ts'
import { machine } from '../report/machine.ts'
import { changeOf, readBaseline, type Summary } from './baseline.ts'
import type { Figures, Row } from './row.ts'

const summaryOf = (...rows: Row[]): Summary => ({ machine: machine(), mode: 'normal', seconds: 1, rows })
const rate: Row = { part: 'speed', load: 'Writes', peer: 'etcd', unit: '/s' }
const isWorse = (row: Row, before: Figures, now: Figures) =>
  changeOf({ ...row, ...now }, summaryOf({ ...row, ...before }))?.isWorse

test('a ratio of rates is worse when it falls by more than the tolerance, whatever the speed of the machine', () => {
  expect(isWorse(rate, { dure: 100, other: 10 }, { dure: 81, other: 10 })).toBe(false)
  expect(isWorse(rate, { dure: 100, other: 10 }, { dure: 79, other: 10 })).toBe(true)
  expect(isWorse(rate, { dure: 100, other: 10 }, { dure: 50, other: 5 })).toBe(false)
})

test('a ratio of times is worse when it rises', () => {
  const time: Row = { ...rate, unit: 'ms', target: { figure: 400 } }
  expect(isWorse(time, { dure: 100, other: 10 }, { dure: 121, other: 10 })).toBe(true)
  expect(isWorse(time, { dure: 100, other: 10 }, { dure: 50, other: 10 })).toBe(false)
})

test('a figure without a peer has a tolerance relative to its target, so any new election is worse', () => {
  const idle: Row = { part: 'idle', load: 'Idle', unit: 'cores', target: { figure: 0.05 } }
  expect(isWorse(idle, { dure: 0.005 }, { dure: 0.012 })).toBe(false)
  expect(isWorse(idle, { dure: 0.005 }, { dure: 0.02 })).toBe(true)
  const elections: Row = { ...idle, unit: '', target: { figure: 0 } }
  expect(isWorse(elections, { dure: 0 }, { dure: 0 })).toBe(false)
  expect(isWorse(elections, { dure: 0 }, { dure: 1 })).toBe(true)
})

test('a row is compared only with a measured row of the same load and peer', () => {
  const now = { ...rate, dure: 1, other: 1 }
  expect(changeOf(now, summaryOf({ ...now, peer: 'Redis' }, { ...now, load: 'Reads' }))).toBeUndefined()
  expect(changeOf(now, summaryOf({ ...rate, dure: 1 }))).toBeUndefined()
})

test('the baseline is the summary in an --output file, and any other file is refused', () => {
  const directory = temporaryDirectory('baseline')
  const path = join(directory, 'before.json')
  expect(() => readBaseline(path)).toThrow('cannot be read as JSON')
  writeFileSync(path, JSON.stringify({ reports: [{ benchmark: 'speed', data: [] }] }))
  expect(() => readBaseline(path)).toThrow('contains no summary')
  const data = summaryOf({ ...rate, dure: 2, other: 1 })
  writeFileSync(path, JSON.stringify({ reports: [{ benchmark: 'summary', data }] }))
  expect(readBaseline(path)).toEqual(data)
})
