import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeEach, describe, expect, test } from 'vitest'
import { temporaryDirectory } from '../../../test/support/temporary-directory.ts'
import { readClusterFile } from '../../cluster/local/cluster-file.ts'
import { openDirectory } from '../../cluster/node/host/open-directory.ts'
import { space, userRowKey, userRowValue } from '../../cluster/node/state-machine/row.ts'
import { UNFINISHED_RESTORE } from '../../cluster/storage/identity/unfinished-restore.ts'
import { BackupWriter } from '../../cluster/storage/snapshot/backup-writer.ts'
import { encodeChunk } from '../../cluster/storage/table/chunk-codec.ts'
import { concatBytes, utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import { logIndex, nodeId, term } from '../../foundation/ids.ts'
import { versionFromNumber } from '../../ports/key-value/version.ts'
import { type RestoreOptions, restoreBackup } from './restore-backup.ts'

let directory: string
let file: string
let into: string
beforeEach(() => {
  directory = temporaryDirectory('restore')
  file = join(directory, 'snapshot.dure')
  into = join(directory, 'new')
  writeFileSync(file, backup)
})

const rows = [
  // A malformed session row. A restore drops sessions without parsing them.
  { key: new Uint8Array([space.session, 1]), value: utf8('nonsense') },
  { key: new Uint8Array([space.changeStart]), value: utf8('nonsense') },
  { key: userRowKey(utf8('k')), value: userRowValue(versionFromNumber(40), utf8('v'), undefined) },
]
const writer = new BackupWriter(createHash('sha256'))
const voters = [nodeId(1), nodeId(2)]
const backup = concatBytes([
  writer.header({
    clusterId: 'old',
    nodeId: nodeId(1),
    index: logIndex(50),
    term: term(3),
    membership: { voters, votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false },
    logTimeMs: 0,
    version: '0.1.0',
    createdAtMs: 0,
  }),
  writer.chunk(encodeChunk(rows)),
  writer.trailer(),
])

const restore = (options: Partial<RestoreOptions> = {}) =>
  restoreBackup({
    file,
    into,
    shape: 'embedded',
    signal: new AbortController().signal,
    onVerified: () => {},
    onDiskFailure: (error) => {
      throw error
    },
    ...options,
  })

const refusal = async (options: Partial<RestoreOptions> = {}): Promise<DureError> => {
  const error = await restore(options).catch((error: unknown) => error)
  expect(error).toBeInstanceOf(DureError)
  return error as DureError
}

test('an embedded directory gets the values, but not the sessions or the change feed of the old cluster', async () => {
  await restore()
  await using store = await openDirectory(into)
  expect(await store.get(utf8('k'))).toEqual({ exists: true, value: new Uint8Array(utf8('v')), version: 40 })
  expect((await store.put(utf8('l'), utf8('w'))).version).toBeGreaterThan(1_000_000_050)
  expect(readdirSync(into)).not.toContain(UNFINISHED_RESTORE)
})

test('a restored cluster gets a new id, and every node gets the same rows', async () => {
  mkdirSync(into)
  const { clusterId } = await restore({ shape: { nodes: 3, basePort: 9_000 } })
  expect(clusterId).not.toBe('old')
  const found = readClusterFile(into)
  expect(found).toMatchObject({ clusterId, nodes: 3, basePort: 9_000, initialized: [1, 2, 3] })
  const [first, ...others] = [1, 2, 3].map((node) =>
    readFileSync(join(into, `node-${node}`, 'tables/data.mdb')),
  )
  for (const other of others) expect(other.equals(first!)).toBe(true)
  for (const node of [1, 2, 3]) {
    expect(readFileSync(join(into, `node-${node}`, 'identity'), 'utf8')).toContain(`"nodeId":${node}`)
  }
})

describe('a restore leaves nothing behind if it fails', () => {
  test('because a byte of the backup is corrupt, which is detected before anything is written', async () => {
    for (let at = 0; at < backup.length; at += 7) {
      const bytes = Buffer.from(backup)
      bytes[at]! ^= 0x40
      writeFileSync(file, bytes)
      await refusal()
      expect(existsSync(into)).toBe(false)
    }
  })

  test('because the backup is truncated, and the error gives the offset', async () => {
    writeFileSync(file, backup.subarray(0, 100))
    expect((await refusal()).message).toBe(
      `${file}, byte 100: it ends unexpectedly. The backup was truncated, damaged or edited: use another copy, or take a new backup`,
    )
    expect(existsSync(into)).toBe(false)
  })

  test('because it was interrupted, and the empty target directory stays empty', async () => {
    mkdirSync(into)
    const interrupted = new AbortController()
    const error = await restore({
      signal: interrupted.signal,
      onVerified: () => interrupted.abort(new DureError('aborted', 'interrupted')),
    }).catch((error: unknown) => error)
    expect(error).toMatchObject({ code: 'aborted' })
    expect(readdirSync(into)).toEqual([])
  })

  test('because the directory is not empty, and the existing files stay', async () => {
    mkdirSync(into)
    writeFileSync(join(into, 'precious'), '1')
    expect((await refusal()).message).toContain('is not empty (precious)')
    expect(readdirSync(into)).toEqual(['precious'])
  })

  test('because the backup file does not exist, or the target is not a directory', async () => {
    expect((await refusal({ file: join(directory, 'missing') })).message).toContain('there is no file')
    expect((await refusal({ file: directory })).message).toContain('is a directory')
    expect((await refusal({ into: file })).message).toContain('is a file: name a directory')
  })
})

test('data that a crash left half restored can be neither started nor restored into', async () => {
  mkdirSync(join(into, UNFINISHED_RESTORE), { recursive: true })
  const unfinished =
    /did not finish.*dure copy, run that command again.*remove that directory and restore again/
  expect((await refusal()).message).toMatch(unfinished)
  expect(() => readClusterFile(into)).toThrow(unfinished)
  await expect(openDirectory(into)).rejects.toThrow(unfinished)
})
