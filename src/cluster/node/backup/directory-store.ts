import type { MigrationTarget, StoredFormat } from '../../../ports/key-value/store-format.ts'
import type { ClientStore } from '../../client/client-store.ts'
import type { BackupSource } from './backups.ts'

/** A store that runs its own node, and can therefore be backed up in this process. */
export interface DirectoryStore extends ClientStore {
  openBackup(timeoutMs: number): Promise<BackupSource>
  /** The format that the node has applied. It needs no request, so a directory on a full disk can still be opened. */
  storedFormat(): StoredFormat
  /** Disposing of it closes this store. */
  readonly migrationTarget: MigrationTarget
}
