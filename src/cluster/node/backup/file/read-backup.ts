import { createHash } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { DureError } from '../../../../foundation/errors.ts'
import { formatError, STORE_FORMAT } from '../../../../ports/key-value/store-format.ts'
import type { BackupHeader, BackupTrailer } from '../../../storage/snapshot/backup-format.ts'
import { BackupReader } from '../../../storage/snapshot/backup-reader.ts'
import type { Row } from '../../../storage/table/table.ts'
import { type BackupContents, ContentsCounter } from '../backup-contents.ts'
import { BackupDecryptor, isEncrypted } from './encryption.ts'

/** The summary of a backup that was read to its end. */
export interface BackupSummary {
  readonly header: BackupHeader
  readonly trailer: BackupTrailer
  readonly contents: BackupContents
  readonly sizeBytes: number
}

const READ_BYTES = 1 << 20

/** The environment variable with the passphrase. It is not a flag, because other users can see the command line. */
export const PASSPHRASE = 'DURE_BACKUP_PASSPHRASE'

/**
 * The rows of a backup file, chunk by chunk. Each chunk is verified before it is yielded, and the whole file after the
 * last one. Errors: those of `BackupReader`; `invalid` if the file does not exist; `data-directory` if its store has a
 * newer format.
 */
export async function* readBackup(
  path: string,
  signal?: AbortSignal,
  passphrase?: string,
): AsyncGenerator<Row[], Omit<BackupSummary, 'contents'>, undefined> {
  const reader = new BackupReader(path, createHash('sha256'))
  let sizeBytes = 0
  let unseal: BackupDecryptor | undefined
  const options = { highWaterMark: READ_BYTES, ...(signal !== undefined && { signal }) }
  const bytesRead = createReadStream(path, options)[Symbol.asyncIterator]() as AsyncIterator<Buffer>
  for (;;) {
    const { value: bytes, done } = await bytesRead.next().catch((cause: NodeJS.ErrnoException) => {
      throw signal?.aborted ? signal.reason : unreadable(path, cause)
    })
    if (done) {
      unseal?.end()
      return { ...reader.end(), sizeBytes }
    }
    if (sizeBytes === 0 && isEncrypted(bytes)) unseal = new BackupDecryptor(path, required(path, passphrase))
    sizeBytes += bytes.length
    for (const part of unseal?.push(bytes) ?? [bytes]) {
      const chunks = reader.push(part)
      const store = reader.header?.store
      if (store !== undefined && store.format > STORE_FORMAT) throw formatError(`the backup ${path}`, store)
      yield* chunks
    }
  }
}

/** Reads a backup file to its end, to verify that it is intact. */
export async function verifyBackup(
  path: string,
  signal?: AbortSignal,
  passphrase?: string,
): Promise<BackupSummary> {
  const chunks = readBackup(path, signal, passphrase)
  const counter = new ContentsCounter()
  for (;;) {
    const { value, done } = await chunks.next()
    if (done) return { ...value, contents: counter.contents(value.header, value.trailer.missing) }
    counter.add(value)
  }
}

function required(path: string, passphrase: string | undefined): string {
  if (passphrase !== undefined) return passphrase
  throw new DureError('invalid', `${path} is encrypted: set ${PASSPHRASE} to its passphrase`)
}

function unreadable(path: string, cause: NodeJS.ErrnoException): DureError {
  switch (cause.code) {
    case 'ENOENT':
      return new DureError('invalid', `there is no file ${path}: name one that dure backup wrote`, { cause })
    case 'EISDIR':
      return new DureError('invalid', `${path} is a directory: name a file that dure backup wrote`, { cause })
    default:
      return new DureError('disk', `${path} cannot be read: ${cause.message}`, { cause })
  }
}
