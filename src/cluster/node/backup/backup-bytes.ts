import type { Digest } from '../../storage/snapshot/backup-format.ts'
import { BackupWriter } from '../../storage/snapshot/backup-writer.ts'
import type { BackupSource } from './backups.ts'

/** The chunks of a backup, read one at a time. Closes the source however the iteration ends. */
export async function* chunksOf(source: BackupSource): AsyncGenerator<Uint8Array, void, undefined> {
  try {
    for (;;) {
      const chunk = await new Promise<Uint8Array | undefined>((resolve, reject) =>
        source.next((error, value) => (error === undefined ? resolve(value) : reject(error))),
      )
      if (chunk === undefined) return
      yield chunk
    }
  } finally {
    source.close()
  }
}

/** The bytes of a backup file. Closes the source however the iteration ends. */
export async function* bytesOf(
  source: BackupSource,
  digest: Digest,
): AsyncGenerator<Uint8Array, void, undefined> {
  const writer = new BackupWriter(digest)
  try {
    yield writer.header(source.header)
    for await (const chunk of chunksOf(source)) yield writer.chunk(chunk)
    yield writer.trailer(source.missing)
  } finally {
    source.close()
  }
}
