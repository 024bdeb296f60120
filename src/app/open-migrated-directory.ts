import type { DirectoryStore } from '../cluster/node/backup/directory-store.ts'
import { openDirectory } from '../cluster/node/host/open-directory.ts'
import type { Logger } from '../foundation/logger.ts'
import { isCurrentFormat } from '../ports/key-value/store-format.ts'
import { nodeTime } from '../runtime/node/node-time.ts'
import { releasePreviousSessions } from './end-previous-sessions.ts'
import { migrateStore } from './migrate-store.ts'

/**
 * Opens a directory, and migrates it if its format is older or a migration was interrupted. The directory's lock keeps
 * all other processes away, so no operator has to.
 */
export async function openMigratedDirectory(directory: string, logger?: Logger): Promise<DirectoryStore> {
  const store = await openDirectory(directory, logger)
  try {
    if (isCurrentFormat(store.storedFormat())) return store
    await releasePreviousSessions(store)
    await migrateStore(store.migrationTarget, { runtime: nodeTime })
    return store
  } catch (error) {
    await store.close()
    throw error
  }
}
