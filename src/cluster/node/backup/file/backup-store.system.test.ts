import { createHash } from 'node:crypto'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeAll, expect, test } from 'vitest'
import { temporaryDirectory } from '../../../../../test/support/temporary-directory.ts'
import { open } from '../../../../app/open.ts'
import { contentsText } from '../../../../cli/copy/show-contents.ts'
import { runInProcess } from '../../../../cli/testing/run-in-process.ts'
import { concatBytes, utf8 } from '../../../../foundation/bytes.ts'
import { versionFromNumber } from '../../../../ports/key-value/version.ts'
import { freePorts } from '../../../../proof/clusters/free-ports.ts'
import { BackupReader } from '../../../storage/snapshot/backup-reader.ts'
import { BackupWriter } from '../../../storage/snapshot/backup-writer.ts'
import { rowOfGroup } from '../../../storage/snapshot/partition-rows.ts'
import { encodeChunk } from '../../../storage/table/chunk-codec.ts'
import { userRowKey, userRowValue } from '../../state-machine/row.ts'
import { ContentsCounter } from '../backup-contents.ts'
import { verifyBackup } from './read-backup.ts'

let root: string
const at = (name: string): string => join(root, name)

beforeAll(async () => {
  root = temporaryDirectory('backup-store')
  await using dure = await open({ directory: at('data') })
  await dure.createKeyspace('likes', { type: 'counter' })
  await dure.createKeyspace('orders', { copy: 'primary' })
  await dure.keyspace<number>('likes').update('post', (count) => count.add(2))
  await dure.keyspace('orders').put('a', 1)
  await dure.keyspace('plain').put('a', 1)
  await dure.queue('mails').add(1)
  await dure.topic('clicks').publish(1)
  await dure.backup(at('live.dure'))
})

test('a backup of a running program restores every kind of keyspace into a directory', async () => {
  const { code, stderr } = await runInProcess([
    'restore',
    at('live.dure'),
    '--into',
    at('copy'),
    '--embedded',
  ])
  expect(code, stderr).toBe(0)
  expect(stderr).toContain(`
KEYSPACE  KIND     KEYS  CONSISTENCY
likes     counter     1  per key, merged from replicas
orders    primary     1  one snapshot of its own
plain     strong      1  one snapshot, shared with blocks

BLOCK   COUNT  NAMES
queues      1  mails
topics      1  clicks
`)
  {
    await using dure = await open({ directory: at('copy') })
    await dure.keyspace<number>('likes').update('post', (count) => count.add(3))
    await dure.keyspace('orders').put('b', 2)
  }
  await using dure = await open({ directory: at('copy') })
  expect((await dure.keyspace('likes').get('post')).value).toBe(5)
  expect((await dure.keyspace('orders').get('a')).value).toBe(1)
  expect((await dure.keyspace('orders').get('b')).value).toBe(2)
})

test('a directory is backed up by its program while that runs, and by the command line afterwards', async () => {
  const args = ['backup', at('stopped.dure'), '--directory', at('data'), '--json']
  {
    await using dure = await open({ directory: at('data') })
    expect(await runInProcess(args)).toMatchObject({
      code: 3,
      stderr: expect.stringContaining('dure.backup(path)'),
    })
    await expect(dure.backup(at('live.dure'))).rejects.toMatchObject({ code: 'invalid' })
    await expect(dure.backup(at('x.dure'), { passphrase: '' })).rejects.toMatchObject({ code: 'invalid' })
    await expect(dure.backup(at('x.dure'), { signal: AbortSignal.abort() })).rejects.toMatchObject({
      code: 'aborted',
    })
    const { sha256 } = await dure.backup(at('sealed.dure'), { passphrase: 'secret' })
    expect((await verifyBackup(at('sealed.dure'), undefined, 'secret')).trailer.sha256).toBe(sha256)
  }
  expect(readdirSync(root).filter((name) => /^x|\.part$/.test(name))).toEqual([])
  const { code, stdout, stderr } = await runInProcess(args)
  expect(code, stderr).toBe(0)
  expect(JSON.parse(stdout)).toMatchObject({ complete: true, missing: [], keyspace_count: 3 })
})

test('a client of a cluster gets an error that explains how to take a backup', async () => {
  const [port] = await freePorts(1)
  await using dure = await open({ connect: [`127.0.0.1:${port}`] })
  await expect(dure.backup(at('x.dure'))).rejects.toMatchObject({
    code: 'unsupported',
    message: expect.stringContaining('--http'),
  })
})

test('a backup records the format of its store, and one of a newer format is not restored', async () => {
  const reader = new BackupReader('live.dure', createHash('sha256'))
  reader.push(readFileSync(at('live.dure')))
  const { header } = reader.end()
  expect(header.store).toEqual({ format: 9, isMigrating: false })
  const writer = new BackupWriter(createHash('sha256'))
  const newer = writer.header({ ...header, store: { format: 10, isMigrating: false } })
  writeFileSync(at('newer.dure'), concatBytes([newer, writer.trailer()]))
  const { code, stderr } = await runInProcess(['restore', at('newer.dure'), '--into', at('newer')])
  expect(code).not.toBe(0)
  expect(stderr).toContain('has format 10, but this release of Dure uses format 9')
})

/** Converts the backup `live.dure` to the format of an older release, which includes only the system group. */
function inOldFormat(): Uint8Array {
  const reader = new BackupReader('live.dure', createHash('sha256'))
  const chunks = reader.push(readFileSync(at('live.dure'))).filter(([row]) => rowOfGroup(row!).group === 0)
  const { keyspaces: _, ...header } = reader.end().header
  const writer = new BackupWriter(createHash('sha256'))
  return concatBytes([
    writer.header(header),
    ...chunks.map((rows) => writer.chunk(encodeChunk(rows))),
    writer.trailer(),
  ])
}

test('verify and restore fail for an incomplete backup, and with a flag name the keyspaces that it lacks', async () => {
  writeFileSync(at('old.dure'), inOldFormat())
  for (const [args, refusal] of [
    [['backup', '--verify'], 1],
    [['restore', '--embedded', '--into', at('old')], 64],
  ] as const) {
    expect((await runInProcess([...args, at('old.dure')])).code).toBe(refusal)
    const { code, stderr } = await runInProcess([...args, at('old.dure'), '--allow-incomplete'])
    expect(code, stderr).toBe(0)
    expect(stderr).toMatch(/missing {3}likes: no keys are included.*\nmissing {3}orders: /)
  }
})

test('thousands of names are counted, and only the first are listed', async () => {
  const counter = new ContentsCounter()
  const value = userRowValue(versionFromNumber(1), utf8('1'), undefined)
  for (const prefix of ['+queue\0q', 'k']) {
    for (let i = 10_000; i < 15_000; i++) {
      counter.add(['a', 'b'].map((key) => ({ key: userRowKey(utf8(`${prefix}${i}\0${key}`)), value })))
    }
  }
  const contents = counter.contents((await verifyBackup(at('live.dure'))).header)
  expect(contents).toMatchObject({ keyspaceCount: 5_000, blocks: [{ count: 5_000, rows: 10_000 }] })
  expect([contents.keyspaces.length, contents.blocks[0]!.names.length]).toEqual([1_000, 1_000])
  const shown = contentsText(contents, (_, text) => text)
  expect(shown).toContain('and 4,980 more (see --json)')
  expect(shown).toContain('q10007 and 4,992 more')
  expect(shown.split('\n').length).toBeLessThan(30)
})
