import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test } from 'vitest'
import { temporaryDirectory } from '../../../../test/support/temporary-directory.ts'
import type { DiskFile } from '../../disk.ts'
import { SeededRandom } from '../../seeded-random.ts'
import { promised } from '../../testing/promises.ts'
import { hasSyncedWrites } from '../platform/system.ts'
import { NodeDisk } from './node-disk.ts'

type Written = (error: NodeJS.ErrnoException | null, count: number) => void

/** Controls whether the operating system rejects direct writes, and counts the attempted and accepted ones. */
const system = { refusal: undefined as string | undefined, tried: 0, taken: 0 }
const realWrite = fs.write

function write(
  ...given: [to: number, bytes: Uint8Array, from: number, length: number, at: number, done: Written]
) {
  const [to, bytes, from, length, at, done] = given
  if (!(bytes.buffer as ArrayBuffer | undefined)?.resizable) return realWrite(...given)
  system.tried++
  if (system.refusal !== undefined) return done(Object.assign(new Error('no'), { code: system.refusal }), 0)
  realWrite(to, bytes, from, length, at, (error, count) => {
    if (error === null) system.taken++
    done(error, count)
  })
}

function useWrite(used: unknown): void {
  Object.assign(fs, { write: used })
  syncBuiltinESMExports()
}

let directory: string
beforeEach(() => {
  directory = temporaryDirectory('direct')
  Object.assign(system, { refusal: undefined, tried: 0, taken: 0 })
  useWrite(write)
})
afterEach(() => {
  useWrite(realWrite)
})

const open = () =>
  promised<DiskFile>((done) => new NodeDisk(directory).open('log', { create: true, appends: true }, done))
const append = (file: DiskFile, at: number, bytes: Uint8Array) =>
  promised((done) => file.writeSynced(at, bytes, done))
const onDisk = () => fs.readFileSync(join(directory, 'log'))

function takesDirectWrites(): boolean {
  const path = join(temporaryDirectory('probe'), 'probe')
  try {
    fs.closeSync(fs.openSync(path, fs.constants.O_CREAT | fs.constants.O_WRONLY | fs.constants.O_DIRECT))
    return hasSyncedWrites
  } catch {
    return false
  }
}
const isDirect = takesDirectWrites()

test('appends of any size give the same file as plain writes, also after reopening and past the preallocated end', async () => {
  const random = new SeededRandom(1)
  const preparedBytes = (3 << 19) + 512
  fs.writeFileSync(join(directory, 'log'), Buffer.alloc(preparedBytes))
  const pieces: Buffer[] = []
  let file = await open()
  let end = 0
  for (let i = 1; i <= 200; i++) {
    const size =
      i === 50 ? (1 << 20) + 512 : i % 2 === 0 ? 512 * random.integer(1, 16) : random.integer(1, 5_000)
    pieces.push(Buffer.alloc(size, i))
    if (i % 30 === 0) {
      await promised((done) => file.close(done))
      file = await open()
    }
    if (i % 45 === 0) {
      await promised((done) => file.write(end, pieces.at(-1)!, done))
      await promised((done) => file.sync(done))
    } else await append(file, end, pieces.at(-1)!)
    end += size
    expect(file.sizeBytes).toBe(Math.max(end, preparedBytes))
    expect(onDisk().equals(Buffer.concat(pieces, file.sizeBytes)), `after append ${i}`).toBe(true)
  }
  await promised((done) => file.close(done))
  expect(end).toBeGreaterThan(preparedBytes)
  if (isDirect) expect(system.taken).toBeGreaterThan(100)
})

test.runIf(isDirect)('plain writes are used once the file system has refused a direct write', async () => {
  system.refusal = 'EINVAL'
  const file = await open()
  await append(file, 0, Buffer.alloc(4_096, 1))
  await append(file, 4_096, Buffer.alloc(4_096, 2))
  await promised((done) => file.close(done))
  expect(onDisk()).toEqual(Buffer.concat([Buffer.alloc(4_096, 1), Buffer.alloc(4_096, 2)]))
  expect(system.tried).toBe(1)
})

test.runIf(isDirect)('a disk error is reported, and the write is not tried in another way', async () => {
  system.refusal = 'EIO'
  const file = await open()
  await expect(append(file, 0, Buffer.alloc(4_096, 1))).rejects.toMatchObject({ reason: 'failed' })
  await promised((done) => file.close(done))
  expect(onDisk()).toHaveLength(0)
})
