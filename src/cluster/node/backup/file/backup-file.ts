import { createHash, randomBytes } from 'node:crypto'
import { existsSync, statSync } from 'node:fs'
import type { FileHandle } from 'node:fs/promises'
import { dirname, resolve } from 'node:path'
import { promisify } from 'node:util'
import { DureError } from '../../../../foundation/errors.ts'
import { removeSync, rename, syncDirectory } from '../../../../runtime/node/platform/files.ts'
import { openPrivate } from '../../../../runtime/node/platform/private-files.ts'
import { BackupReader } from '../../../storage/snapshot/backup-reader.ts'
import { ContentsCounter } from '../backup-contents.ts'
import { incomplete } from '../missing-data.ts'
import { BackupEncryptor } from './encryption.ts'
import type { BackupSummary } from './read-backup.ts'

export interface FileOptions {
  readonly path: string
  /** Whether an existing file may be replaced. */
  readonly force: boolean
  /** Whether a backup that lacks data is kept. */
  readonly allowIncomplete?: boolean
  /** Encrypts the file. */
  readonly passphrase?: string | undefined
  readonly signal?: AbortSignal | undefined
  readonly onProgress?: (sizeBytes: number) => void
}

/**
 * Writes a backup to a temporary file beside the destination, verifying the data as it arrives. The file is then synced
 * and renamed into place. `bytes` is not read until the destination has been checked. `source` names the backup's
 * origin in error messages.
 *
 * Errors: `invalid` (the file exists), `unavailable` (the backup is incomplete), `corrupt`, `disk`, and those of
 * `bytes`. An error leaves no file behind.
 */
export async function writeBackupFile(
  source: string,
  bytes: AsyncIterable<Uint8Array>,
  options: FileOptions,
): Promise<BackupSummary> {
  const path = resolve(options.path)
  requireDestination(path, options)
  const part = `${path}.${randomBytes(4).toString('hex')}.part`
  const file = await onDisk(path, openPrivate(part, 'wx'))
  try {
    const summary = await fill(file, source, bytes, { ...options, path })
    if (summary.contents.missing.length > 0 && !options.allowIncomplete)
      throw incomplete(summary.contents.missing)
    await onDisk(path, file.sync())
    await file.close()
    requireDestination(path, options)
    await onDisk(path, promisify(rename)(part, path))
    await promisify(syncDirectory)(dirname(path))
    return summary
  } catch (error) {
    // Ignore a failure to close: the partial file is removed next, and the original error is the one to report.
    await file.close().catch(() => {})
    removeSync(part)
    throw error
  }
}

async function fill(
  file: FileHandle,
  source: string,
  bytes: AsyncIterable<Uint8Array>,
  { path, passphrase, signal, onProgress }: FileOptions,
): Promise<BackupSummary> {
  const reader = new BackupReader(source, createHash('sha256'))
  const counter = new ContentsCounter()
  const seal = passphrase === undefined ? undefined : new BackupEncryptor(passphrase)
  let sizeBytes = 0
  const write = async (part: Uint8Array): Promise<void> => {
    await onDisk(path, writeAll(file, part, sizeBytes))
    sizeBytes += part.length
  }
  if (seal !== undefined) await write(seal.head)
  for await (const part of bytes) {
    if (signal?.aborted)
      throw new DureError('aborted', `the backup was aborted, and ${path} was not written`, {
        cause: signal.reason,
      })
    for (const rows of reader.push(part)) counter.add(rows)
    await write(seal?.add(part) ?? part)
    onProgress?.(sizeBytes)
  }
  const { header, trailer } = reader.end()
  if (seal !== undefined) await write(seal.end())
  return { header, trailer, sizeBytes, contents: counter.contents(header, trailer.missing) }
}

export function requireDestination(path: string, { force }: FileOptions): void {
  if (!existsSync(dirname(path))) {
    throw new DureError(
      'invalid',
      `there is no directory ${dirname(path)}: create it first, or choose another path`,
    )
  }
  if (!existsSync(path)) return
  const found = statSync(path)
  if (found.isDirectory()) {
    throw new DureError('invalid', `${path} is a directory: name the backup file itself`)
  }
  if (!found.isFile()) {
    throw new DureError('invalid', `${path} is a pipe or a device, which a backup would replace: name a file`)
  }
  if (force) return
  throw new DureError(
    'invalid',
    `${path} already exists: choose another name, or replace it with --force (in a program: force: true)`,
  )
}

async function writeAll(file: FileHandle, bytes: Uint8Array, at: number): Promise<void> {
  for (let done = 0; done < bytes.length;) {
    const { bytesWritten } = await file.write(bytes, done, bytes.length - done, at + done)
    done += bytesWritten
  }
}

async function onDisk<Value>(path: string, call: Promise<Value>): Promise<Value> {
  try {
    return await call
  } catch (cause) {
    throw new DureError('disk', `${path} cannot be written: ${(cause as Error).message}`, { cause })
  }
}
