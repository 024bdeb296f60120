import { expect, test } from 'vitest'
import { ServerTable } from '../../../replicas/server-table.ts'
import { readReport } from './mariadb-dialect.ts'
import { mysqlDialect } from './mysql-dialect.ts'

const common = { system: 7, domain: 0, following: 'OFF' }
const primary = (server: number, written: string, replayed = '') =>
  readReport({ ...common, server, is_read_only: 0, written, replayed, replication: 'ended' })
const replica = (server: number, replayed: string) =>
  readReport({ ...common, server, is_read_only: 1, following: 'ON', written: replayed, replayed })

test('after a failover the promoted server leads, and replicas answer that have no write which it lacks', () => {
  const table = new ServerTable(4, 10_000)
  // The old primary still accepts writes. Its transactions 44 and 45 have reached only the last replica.
  table.recordReport(0, primary(1, '0-1-45'), 0)
  table.recordReport(1, primary(2, '0-1-43', '0-1-43'), 0)
  table.recordReport(2, replica(3, '0-1-43'), 0)
  table.recordReport(3, replica(4, '0-1-45'), 0)
  const leftOut = () => [0, 2, 3].map((index) => table.exclusionReason(index, 0))
  expect(table.primary).toBe(1)
  expect(leftOut()).toEqual(['another-epoch', undefined, 'another-epoch'])
  table.recordReport(1, primary(2, '0-1-43,0-2-44', '0-1-43'), 0)
  table.recordReport(2, replica(3, '0-2-44'), 0)
  expect(leftOut()).toEqual(['another-epoch', undefined, 'another-epoch'])
})

test('a writable replica that is stopped leads only after a write of its own', () => {
  const table = new ServerTable(2, 10_000)
  const stopped = (written: string) =>
    readReport({ ...common, server: 2, is_read_only: 0, written, replayed: '0-1-43' })
  table.recordReport(0, primary(1, '0-1-45'), 0)
  table.recordReport(1, stopped('0-1-43'), 0)
  expect(table.primary).toBe(0)
  table.recordReport(1, stopped('0-1-43,0-2-44'), 0)
  expect(table.primary).toBe(1)
})

test('epochs grow when a server leads again, and changes of other domains count for nothing', () => {
  const epochs = [
    primary(1, '0-1-43'),
    primary(2, '0-1-43,0-2-57', '0-1-43'),
    primary(1, '0-1-43,0-2-57,9-2-900', '0-2-57'),
  ]
  expect(epochs.map(({ position }) => position.epoch)).toEqual([1, 44, 58])
})

test('the position of a MySQL replica ends at its first gap that the primary does not share', () => {
  const { readReport, readPosition } = mysqlDialect()
  const settings = { name: 7, mode: 'ON', is_ordered: 1 }
  readReport({ ...settings, server: 'a', is_read_only: 0, executed: 'a:1-5:8-20:tag:1-3' })
  const positions = { '': 0n, 'a:2': 0n, 'a:1-4:8': 4n, 'a:1-5:8-9': 9n, 'a:1-5:8-9:11:tag:1:3,\nb:1': 11n }
  for (const [executed, at] of Object.entries(positions)) {
    expect(readReport({ ...settings, server: 'c', is_read_only: 1, executed }).position.at).toBe(at)
    expect(readPosition({ executed })).toBe(at)
  }
})

test('on MySQL a replica answers only if it has exactly what the primary got from other servers', () => {
  const report = (server: string, is_read_only: number, executed: string) =>
    mysqlDialect().readReport({ name: 7, mode: 'ON', is_ordered: 1, server, is_read_only, executed })
  const table = new ServerTable(5, 10_000)
  const before = report('a', 0, 'a:1-45')
  table.recordReport(0, before, 0)
  table.markUnreachable(0)
  table.recordReport(1, { ...report('b', 0, 'a:1-43'), replication: 'ended' }, 0)
  table.recordReport(1, report('b', 0, 'a:1-43,\nb:1-2'), 0)
  for (const [i, executed] of ['a:1-43', 'a:1-43,\nb:1', 'a:1-45'].entries())
    table.recordReport(2 + i, report('c', 1, executed), 0)
  expect(table.primary).toBe(1)
  expect([2, 3, 4].map((index) => table.exclusionReason(index, 0))).toEqual([
    undefined,
    undefined,
    'another-epoch',
  ])
  expect(table.primaryReport!.position.at).toBe(before.position.at)
  expect(table.primaryReport!.position.epoch).not.toBe(before.position.epoch)
  expect(report('a', 0, 'a:1-5:7-9:night_1:1-3').position.at).toBe(12n)
  expect(() => mysqlDialect().readReport({ mode: 'OFF' })).toThrow('set gtid_mode')
})
