import { copyFileSync, mkdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { temporaryDirectory } from '../../../test/support/temporary-directory.ts'
import { putLinkState } from '../../blocks/link/admin.ts'
import { linkKey } from '../../blocks/link/link-rows.ts'
import { createCertificates } from '../../cli/certificates/create-certificates.ts'
import { lastBackupKey } from '../../cluster/node/backup/last-backup.ts'
import { utf8 } from '../../foundation/bytes.ts'
import { logIndex, nodeId, term } from '../../foundation/ids.ts'
import { UNIT_MS } from '../../foundation/text/parse-duration.ts'
import { ReferenceModel } from '../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../ports/key-value/reference/reference-store.ts'
import { certificatesIn } from '../../runtime/node/network/tls.ts'
import { createLog } from '../log/log.ts'
import { certificateCheck } from './certificate-check.ts'
import { backupCheck, diskCheck, electionCheck, learnerCheck, linkCheck } from './checks.ts'
import { type Check, WarningMonitor } from './warning-monitor.ts'

beforeEach(() => void vi.useFakeTimers({ toFake: ['Date', 'performance'] }))
afterEach(() => void vi.useRealTimers())

/** `after` polls for some seconds, and returns the problems that are announced then. */
function monitoring(check: Check) {
  const lines: string[] = []
  const monitor = new WarningMonitor({ check }, createLog({ write: (line) => lines.push(line) }))
  async function after(seconds: number): Promise<string[]> {
    for (let past = 0; past < seconds; past += 5) {
      vi.advanceTimersByTime(5_000)
      await monitor.poll(performance.now())
    }
    return monitor.warnings.map(({ message }) => message.split(':')[0]!)
  }
  return { after, monitor, events: () => lines.map((line) => JSON.parse(line).event) }
}

const GIB = 2 ** 30

test('certificates are announced 30 days ahead, including those of links, until they are renewed', async () => {
  const directory = temporaryDirectory('warnings')
  await createCertificates({ directory, nodes: 1, hosts: [], days: 31 })
  mkdirSync(join(directory, 'links/us'), { recursive: true })
  const tls = certificatesIn(directory, 'node-1')
  const { after, events } = monitoring(certificateCheck({ node: 1, directory, tls }))
  expect(await after(5)).toEqual([])
  vi.advanceTimersByTime(UNIT_MS.d)
  expect(await after(10)).toEqual(['the certificate node-1.crt on node 1 expires in 30 days'])
  vi.advanceTimersByTime(33 * UNIT_MS.d)
  expect(await after(5)).toEqual(['the certificate node-1.crt on node 1 expired 3 days ago'])
  expect(events()).toEqual(['warning'])
  copyFileSync(join(directory, 'client.crt'), join(directory, 'links/us/client.crt'))
  await createCertificates({ directory, nodes: 1, hosts: [], days: 365 })
  expect(await after(30)).toEqual(['the certificate links/us/client.crt on node 1 expired 3 days ago'])
  rmSync(join(directory, 'links'), { recursive: true })
  expect(await after(30)).toEqual([])
})

test.each([
  [1_000, 11, []],
  [1_000, 9, ['the disk of node 1 has only 9.0 GiB free']],
  [10, 1.1, []],
  [2, 0.4, ['the disk of node 1 has only 409 MiB free']],
  [0.25, 0.2, []],
  [10, 0.1, ['the disk of node 1 is nearly full, with 102 MiB free']],
])('a disk of %d GiB with %d GiB free gives %j', async (size, free, expected) => {
  const { after } = monitoring(diskCheck(1, () => ({ sizeBytes: size * GIB, freeBytes: free * GIB })))
  expect(await after(5)).toEqual(expected)
})

test('the warning of a disk does not flap around its threshold', async () => {
  let freeBytes = 0.99 * GIB
  const { after } = monitoring(diskCheck(1, () => ({ sizeBytes: 10 * GIB, freeBytes })))
  expect(await after(5)).toHaveLength(1)
  freeBytes = 1.1 * GIB
  expect(await after(5)).toHaveLength(1)
  freeBytes = 1.3 * GIB
  expect(await after(5)).toEqual([])
})

test('deleting data ends the warning of a disk, although the database file does not shrink', async () => {
  const space = { sizeBytes: 10 * GIB, freeBytes: 0.25 * GIB, reusableBytes: 0 }
  const { after } = monitoring(diskCheck(1, () => space))
  expect(await after(5)).toHaveLength(1)
  space.reusableBytes = 5 * GIB
  expect(await after(5)).toEqual([])
  space.freeBytes = 0.1 * GIB
  expect(await after(5)).toEqual(['the disk of node 1 is nearly full, with 102 MiB free'])
})

test('a link is announced when it stays down or behind, but not after a short failure or while it is paused', async () => {
  const store = new ReferenceStore(new ReferenceModel())
  const link = { keyspace: 'catalogue', own: 'eu', other: 'us', addresses: [], conflicts: 'newest' } as const
  await store.put(linkKey(link), utf8(JSON.stringify(link)))
  const note = (waitingSinceMs?: number, problem?: string) =>
    putLinkState(store, link, { copied: 0, notedMs: Date.now(), waitingSinceMs, problem })
  const { after, monitor } = monitoring(linkCheck(store))
  expect(await after(60)).toEqual([])
  await note(Date.now(), 'unreachable')
  expect(await after(10)).toEqual([])
  expect(await after(10)).toEqual([
    'the link of catalogue to us is down, and has not replicated for 20 seconds',
  ])
  expect(monitor.metrics).toMatchObject([
    { name: 'dure_warning', value: 1, labels: { kind: 'link-down', subject: 'catalogue/us' } },
    { name: 'dure_link_lag_seconds', value: 20 },
  ])
  await note(Date.now() - 300_000)
  expect(await after(5)).toEqual(['the link of catalogue to us is 5 minutes behind'])
  await note()
  expect(await after(5)).toEqual([])
  await note(Date.now(), 'unreachable')
  await store.put(linkKey(link), utf8(JSON.stringify({ ...link, paused: 'operator' })))
  expect(await after(60)).toEqual([])
})

test('an old backup is announced, even while its row cannot be read, and a missing one is not', async () => {
  const store = new ReferenceStore(new ReferenceModel())
  const { after, events } = monitoring(backupCheck(store, 2 * UNIT_MS.d))
  expect(await after(5)).toEqual([])
  await store.put(lastBackupKey, utf8(`${Date.now() - UNIT_MS.d}`))
  expect(await after(5)).toEqual([])
  vi.advanceTimersByTime(2 * UNIT_MS.d)
  expect(await after(5)).toEqual(['the last backup is 3 days old'])
  vi.spyOn(store, 'get').mockRejectedValue(new Error('too slow'))
  expect(await after(20)).toEqual(['the last backup is 3 days old'])
  expect(events()).toEqual(['warning', 'check-failed'])
})

test('frequent elections are announced, but not the terms of a start or of an absence', async () => {
  const raft: { term: ReturnType<typeof term>; leader: ReturnType<typeof nodeId> | undefined } = {
    term: term(0),
    leader: undefined,
  }
  const { after } = monitoring(electionCheck(raft))
  const elect = async (times: number, terms = 1): Promise<string[]> => {
    for (let i = 0; i < times; i++) {
      raft.term = term(raft.term + terms)
      await after(5)
    }
    return after(0)
  }
  expect(await elect(10)).toEqual([])
  raft.leader = nodeId(1)
  await after(5)
  expect(await elect(1, 100)).toEqual([])
  expect(await elect(3)).toEqual([])
  expect(await elect(1)).toEqual(['the cluster held at least 5 elections in 10 minutes'])
  expect(await after(600)).toEqual([])
})

test('a learner whose snapshot advances is not stalled, and one whose snapshot keeps restarting is', async () => {
  let polls = 0
  let chunksAt = (poll: number): number => poll
  const { after } = monitoring(
    learnerCheck(() => [{ id: nodeId(4), matchIndex: logIndex(0), snapshotChunks: chunksAt(polls++) }]),
  )
  expect(await after(600)).toEqual([])
  chunksAt = (poll) => poll % 3
  expect(await after(115)).toEqual([])
  expect(await after(5)).toEqual(['node 4 is a learner, and has made no progress for 2 minutes'])
})
