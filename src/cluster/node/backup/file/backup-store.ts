import { createHash } from 'node:crypto'
import { checkOptions, type Names } from '../../../../foundation/check-names.ts'
import { DureError } from '../../../../foundation/errors.ts'
import { described } from '../../../../foundation/text/described.ts'
import type { KeyValueStore } from '../../../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../../../ports/key-value/limits.ts'
import { validateCallOptions } from '../../../../ports/key-value/validation.ts'
import { bytesOf } from '../backup-bytes.ts'
import type { BackupContents } from '../backup-contents.ts'
import type { DirectoryStore } from '../directory-store.ts'
import { type FileOptions, writeBackupFile } from './backup-file.ts'
import type { BackupSummary } from './read-backup.ts'

export interface BackupOptions {
  /** Replaces an existing file. */
  readonly force?: boolean | undefined
  /** Encrypts the file, as `dure backup --sealed` does. */
  readonly passphrase?: string
  /** How long the store may take to open its snapshots, 5,000 by default. Writing the file has no limit. */
  readonly timeoutMs?: number | undefined
  /** Aborts the backup. */
  readonly signal?: AbortSignal | undefined
}

export interface BackupResult extends Omit<BackupContents, 'missing'> {
  readonly sizeBytes: number
  /** The SHA-256 checksum, as `dure backup --verify` prints it. */
  readonly sha256: string
}

const TIMEOUT_MS = 5_000
const names: Names<BackupOptions> = {
  force: 'boolean',
  passphrase: 'string',
  timeoutMs: 'number',
  signal: 'object',
}

const advice: Readonly<Record<string, string>> = {
  remote: 'run dure backup FILE --http HOST:PORT, or request GET /v1/backup from a node',
  postgres: 'use pg_dump on the database, which includes the schema of Dure',
  etcd: 'use etcdctl snapshot save',
  cassandra: 'use nodetool snapshot',
}

/** The error for backing up a store whose data is in another system. */
function backupUnsupported(engine: string): DureError {
  const what =
    engine === 'remote'
      ? 'a client of a cluster cannot take a backup'
      : `Dure cannot back up a store on the engine ${engine}`
  return new DureError('unsupported', `${what}: ${advice[engine] ?? 'use the backup tools of that system'}`)
}

/** Implements `dure.backup`. */
export async function backupStore(
  store: KeyValueStore,
  path: string,
  options: BackupOptions = {},
): Promise<BackupResult> {
  checkArguments(path, options)
  if (!('openBackup' in store)) throw backupUnsupported(store.guarantees.engine)
  const { force = false, timeoutMs = TIMEOUT_MS } = options
  const file = { ...options, path, force, timeoutMs }
  const { contents, sizeBytes, trailer } = await writeBackupOf(store as DirectoryStore, file)
  const { keyspaces, keyspaceCount, blocks } = contents
  return { keyspaces, keyspaceCount, blocks, sizeBytes, sha256: trailer.sha256 }
}

export function writeBackupOf(
  store: DirectoryStore,
  options: FileOptions & { readonly timeoutMs: number },
): Promise<BackupSummary> {
  async function* bytes(): AsyncGenerator<Uint8Array> {
    yield* bytesOf(await store.openBackup(options.timeoutMs), createHash('sha256'))
  }
  return writeBackupFile('the backup of this directory', bytes(), options)
}

function checkArguments(path: string, options: BackupOptions): void {
  checkOptions('dure.backup', options, names)
  if (typeof path !== 'string' || path === '') {
    refuseArgument(
      `the path of the backup is ${described(path)}`,
      "name a file, for example './snapshot.dure'",
    )
  }
  const { force, passphrase, timeoutMs, signal } = options
  validateCallOptions({
    ...(timeoutMs !== undefined && { timeoutMs }),
    ...(signal !== undefined && { signal }),
  })
  if (force !== undefined && typeof force !== 'boolean')
    refuseArgument(`force is ${described(force)}`, 'use true or false')
  // Refuse `passphrase: undefined` too. It usually comes from an unset environment variable, and would silently produce
  // an unencrypted file.
  if ('passphrase' in options && (typeof passphrase !== 'string' || passphrase === '')) {
    refuseArgument(
      'passphrase is empty or not a string',
      'give one, or omit the option for an unencrypted file',
    )
  }
}
