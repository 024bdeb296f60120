import { expect, onTestFinished, test, vi } from 'vitest'
import { parseNodeArguments } from './node-arguments.ts'

const good = {
  'node-id': '1',
  'cluster-id': 'demo',
  directory: './data',
  members: '1=127.0.0.1:7001,2=[::1]:7002',
  http: 'localhost:8080',
}

const parse = (changes: Record<string, string | undefined> = {}, ...flags: string[]) =>
  parseNodeArguments([
    ...Object.entries({ ...good, ...changes }).flatMap(([name, value]) =>
      value === undefined ? [] : [`--${name}`, value],
    ),
    ...flags,
  ])

test('the required arguments are parsed, and the other options get their defaults', () => {
  expect(parse({}, '--allow-faults')).toEqual({
    nodeId: 1,
    electionTimeoutMs: 400,
    backupAgeMsMax: 172_800_000,
    clusterId: 'demo',
    directory: './data',
    members: new Map([
      [1, '127.0.0.1:7001'],
      [2, '[::1]:7002'],
    ]),
    listen: '127.0.0.1:7001',
    http: { host: 'localhost', port: 8080 },
    httpHostNames: ['127.0.0.1'],
    healing: { deadAfterMs: 300_000, rebuildBytesPerSecond: 8 << 20 },
    allowFaults: true,
    faultDisk: undefined,
    initialize: false,
    join: false,
    found: false,
    endWithStdin: false,
    logLevel: 'info',
  })
})

test('the options of self-healing are converted from their units', () => {
  expect(parse({ zone: 'eu-1a', 'dead-after': '90s', 'rebuild-rate': '8' })).toMatchObject({
    zone: 'eu-1a',
    healing: { deadAfterMs: 90_000, rebuildBytesPerSecond: 8 << 20 },
  })
})

test.for([
  [{ zone: 'a,b' }, '--zone is not a valid name'],
  [{ 'dead-after': '300' }, '--dead-after is not a time of at least 1s'],
  [{ 'dead-after': '0s' }, '--dead-after is not a time of at least 1s'],
  [{ 'rebuild-rate': '0' }, '--rebuild-rate is not a rate'],
  [{ 'node-id': undefined }, '--node-id is missing'],
  [{ 'node-id': '0' }, '--node-id is not a node id'],
  [{ 'node-id': '70000' }, '--node-id is not a node id'],
  [{ 'node-id': '3' }, '--members names 1, 2, and not this node (--node-id 3)'],
  [{ 'cluster-id': 'a b' }, '--cluster-id is not a valid name'],
  [{ directory: '' }, '--directory is empty'],
  [{ members: '1=127.0.0.1' }, '--members has the address "127.0.0.1"'],
  [{ members: '127.0.0.1:7001' }, '--members has "127.0.0.1:7001"'],
  [{ members: '1=127.0.0.1:7001,1=127.0.0.1:7002' }, '--members names node 1 twice'],
  [{ http: '8080' }, '--http has the address "8080"'],
  [{ http: '127.0.0.1:99999' }, '--http has the address'],
  [{ 'http-allowed-hosts': 'db.internal:8080' }, '--http-allowed-hosts is not a list of host names'],
  [{ 'http-allowed-hosts': '*' }, '--http-allowed-hosts is not a list of host names'],
  [{ 'log-level': 'loud' }, '--log-level must be one of debug, info, warn, error'],
  [{ 'fault-disk': 'unsynced' }, '--fault-disk was given without --allow-faults'],
  [{ 'fault-disk': 'slow' }, '--fault-disk must be one of unsynced'],
  [{ nonsense: 'x' }, "unknown option '--nonsense'"],
  [{ 'token=secret': 'x' }, "unknown option '--token'"],
  [{ directory: '--initialize' }, 'The value is missing'],
] as const)('%j is refused: %s', ([changes, reason]) => {
  expect(() => parse(changes)).toThrow(reason)
})

test.for([
  { http: '0.0.0.0:8080' },
  { http: '192.168.0.7:8080' },
  { members: '1=0.0.0.0:7001' },
  { members: '1=db.example:7001' },
])('%j is not on loopback, and therefore requires --insecure', (changes) => {
  expect(() => parse(changes)).toThrow('without encryption or passwords')
  expect(parse(changes, '--insecure').nodeId).toBe(1)
})

test('a node may listen at another address than it advertises, and never advertises 0.0.0.0', () => {
  const behind = parse({ members: '1=db-1.example:7001', listen: '0.0.0.0:7100' }, '--insecure')
  expect([behind.listen, behind.members.get(1)]).toEqual(['0.0.0.0:7100', 'db-1.example:7001'])
  const everywhere = parse({ members: '1=0.0.0.0:7001' }, '--insecure')
  expect(everywhere.listen).toBe('0.0.0.0:7001')
  expect(everywhere.members.get(1)).toMatch(/^(?!0\.0\.0\.0).+:7001$/)
  expect(() => parse({ listen: '0.0.0.0:7001' })).toThrow('--listen listens on 0.0.0.0, beyond this machine')
})

test('HTTP accepts the host name of the peer address, and those in --http-allowed-hosts', () => {
  const named = {
    members: '1=db-1.internal:7001,2=db-2.internal:7001',
    'http-allowed-hosts': 'db.internal,db',
  }
  expect(parse(named, '--insecure').httpHostNames).toEqual(['db-1.internal', 'db.internal', 'db'])
})

test('--election-timeout and --backup-warning accept durations, and refuse invalid ones', () => {
  expect(parse({}, '--election-timeout', '2s', '--backup-warning', 'off')).toMatchObject({
    electionTimeoutMs: 2_000,
    backupAgeMsMax: Number.POSITIVE_INFINITY,
  })
  for (const time of ['50ms', '6s', '400'])
    expect(() => parse({}, '--election-timeout', time)).toThrow('--election-timeout is not a time from 100ms')
  expect(() => parse({}, '--backup-warning', 'daily')).toThrow('--backup-warning is not a time')
})

test('the webhook and the collector are read from the environment, and validated like a flag', () => {
  onTestFinished(() => void vi.unstubAllEnvs())
  vi.stubEnv('HOOK', 'https://hooks.example/secret')
  const { webhook, tracesTo } = parse({ webhook: 'env:HOOK', 'traces-to': 'env:HOOK' })
  expect([webhook?.href, tracesTo?.url.href]).toEqual(Array(2).fill('https://hooks.example/secret'))
  vi.stubEnv('HOOK', 'https://app:secret@hooks.example')
  expect(() => parse({ webhook: 'env:HOOK' })).toThrow('--webhook contains a password')
})
