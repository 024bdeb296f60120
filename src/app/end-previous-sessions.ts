import { sessionLeaseIds } from '../blocks/core/claim/session-rows.ts'
import { errorText } from '../blocks/core/error-text.ts'
import { Log } from '../blocks/core/log.ts'
import type { DirectoryStore } from '../cluster/node/backup/directory-store.ts'
import type { Logger } from '../foundation/logger.ts'

/**
 * Releases the jobs, locks and leaderships of the process that had this directory open before. Only one process can
 * open a directory at a time, so every session found right after opening belongs to a process that is gone. Leases that
 * the application has created are left to expire.
 */
export async function releasePreviousSessions(store: DirectoryStore): Promise<void> {
  await Promise.all((await sessionLeaseIds(store)).map((id) => store.manualLeases.release(id)))
}

/** Like `releasePreviousSessions`, but logs a failure. */
export async function endPreviousSessions(
  store: DirectoryStore,
  where: string,
  logger: Logger,
): Promise<void> {
  try {
    await releasePreviousSessions(store)
  } catch (err) {
    // A failed release is only logged, because the directory is still usable, for example for reads on a full disk.
    new Log(logger).warn(
      { event: 'previous-session-kept', where, err },
      `${where}: cannot release the claims of the previous process, so its work resumes when its lease expires: ${errorText(err)}`,
    )
  }
}
