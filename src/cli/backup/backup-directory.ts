import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { FileOptions } from '../../cluster/node/backup/file/backup-file.ts'
import { writeBackupOf } from '../../cluster/node/backup/file/backup-store.ts'
import type { BackupSummary } from '../../cluster/node/backup/file/read-backup.ts'
import { IDENTITY_NAME } from '../../cluster/storage/identity/identity-file.ts'
import { DureError } from '../../foundation/errors.ts'
import { DiskError } from '../../runtime/disk.ts'
import type { GlobalOptions } from '../options.ts'

/**
 * Whether `--directory` names the directory of an embedded store (`open({ directory })`) rather than a local cluster.
 */
export function isProcessDirectory({ directory, node }: GlobalOptions): boolean {
  if (!existsSync(join(directory, IDENTITY_NAME))) return false
  if (node === undefined) return true
  throw new DureError(
    'invalid',
    `${directory} is the directory of one process, which has no nodes: omit --node`,
  )
}

/** Opens the directory of an embedded store and backs it up. Throws `data-directory` if another process has it open. */
export async function backupDirectory(
  directory: string,
  options: FileOptions & { readonly timeoutMs: number },
): Promise<BackupSummary> {
  const { openDirectory } = await import('../../cluster/node/host/open-directory.ts')
  await using store = await openDirectory(directory).catch((error: unknown) => {
    const cause = error instanceof DureError ? error.cause : error
    if (!(cause instanceof DiskError) || cause.reason !== 'locked') throw error
    const advice =
      'call dure.backup(path) in that process, or stop it and run this command again; for a node of a cluster, use --http'
    throw new DureError('data-directory', `another process is using ${directory}: ${advice}`, { cause })
  })
  return await writeBackupOf(store, options)
}
