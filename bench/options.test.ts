import { expect, test } from 'vitest'
import { readOptions } from './options.ts'

const known = ['speed', 'failover', 'summary']

test('without a name it is the summary, whose parts --rows selects', () => {
  expect(readOptions([], known).benchmarks).toEqual(['summary'])
  expect(readOptions(['--rows', 'stall,speed'], known).settings.summaryParts).toEqual(['stall', 'speed'])
})

test('an option that would have no effect is refused', () => {
  expect(() => readOptions(['--in-flight', '8'], known)).toThrow('--in-flight does not apply to the summary')
  expect(() => readOptions(['speed', '--baseline', 'a.json'], known)).toThrow('only to the summary')
  expect(() => readOptions(['speed', '--rows', 'keys'], known)).toThrow('--rows applies to summary')
})

test('speed has both contenders and all four levels by default', () => {
  const { benchmarks, settings } = readOptions(['speed'], known)
  expect(benchmarks).toEqual(['speed'])
  expect(settings).toMatchObject({
    contenders: ['etcd', 'dure'],
    inFlight: [1, 64, 256, 1_000],
    mode: 'normal',
  })
})

test('all stands for every benchmark except the summary', () => {
  expect(readOptions(['all'], known).benchmarks).toEqual(['speed', 'failover'])
})

test('--rows selects the stores and the parts of indexes independently', () => {
  const read = (rows: string) => readOptions(['indexes', '--rows', rows], ['indexes']).settings
  expect(read('postgres')).toMatchObject({ indexStores: ['postgres'], indexParts: ['puts', 'pages'] })
  expect(read('puts')).toMatchObject({
    indexStores: ['directory', 'cluster', 'postgres'],
    indexParts: ['puts'],
  })
  expect(() => read('scaling')).toThrow("--rows 'scaling' is not known; it can be directory")
})

test('the summary begins with the steady loads', () => {
  expect(readOptions([], known).settings.summaryParts.slice(0, 4)).toEqual([
    'postgres-arrivals',
    'postgres-keyed-arrivals',
    'postgres-many-workers',
    'postgres-snapshot',
  ])
})

test('--rows selects the loads of postgres-steady', () => {
  const read = (...args: string[]) => readOptions(['postgres-steady', ...args], ['postgres-steady']).settings
  expect(read().steadyRows).toHaveLength(9)
  expect(read('--rows', 'snapshot,busy-keys').steadyRows).toEqual(['snapshot', 'busy-keys'])
  expect(() => read('--rows', 'keys')).toThrow("--rows 'keys' is not known; it can be arrivals")
})

test('what is not known is refused, naming what is', () => {
  expect(() => readOptions(['sped'], known)).toThrow(
    "benchmark 'sped' is not known; it can be speed, failover",
  )
  expect(() => readOptions(['speed', '--only', 'redis'], known)).toThrow(
    "--only 'redis' is not known; it can be etcd, dure",
  )
  expect(() => readOptions(['speed', '--in-flight', '0'], known)).toThrow(
    "--in-flight '0' is not a whole number",
  )
  expect(() => readOptions(['--fast'], known)).toThrow('--fast')
})

test('only the summary with its standard loads writes the pages', () => {
  for (const args of [[], ['--rows', 'speed', '--output', 'a.json']])
    expect(readOptions(args, known).writesPages).toBe(true)
  for (const arg of ['--quick', '--full', '--etcd-connections=2', '--no-write', 'speed', 'all'])
    expect(readOptions([arg], known).writesPages, arg).toBe(false)
})

test('--from takes no other argument', () => {
  expect(readOptions(['--from', 'a.json'], known).from).toBe('a.json')
  expect(() => readOptions(['--from=a.json', '--no-write'], known)).toThrow('--from measures nothing')
})
